"""Loads the native module of meetpoint-client.

Python prefers an extension module to a source file of the same name. If the full distribution is
installed too, its module is therefore used instead, regardless of the order of installation.
"""

import sys

from meetpoint._client import _native  # type: ignore[import-not-found]

sys.modules[__name__] = _native
