"""Re-exports the build backend, because `backend-path` cannot refer to a parent directory."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "backend"))

from meetpoint_backend import build_sdist, build_wheel

__all__ = ["build_sdist", "build_wheel"]
