"""Reads the image's configuration from the last stage of docker/Dockerfile, so that there is one definition of it."""

import json
import re
import shlex
from string import Template
from typing import Any

from .shell import ROOT, Failure

HEALTH_DURATIONS = {"interval": "Interval", "timeout": "Timeout", "start-period": "StartPeriod"}
NANOS_PER_SECOND = 10**9


def configuration(arguments: dict[str, str]) -> dict[str, Any]:
    """The `config` object of an image. Fails at an instruction that is not known here, which would otherwise be lost."""
    text = (ROOT / "docker/Dockerfile").read_text().rsplit("\nFROM scratch\n", 1)[1]
    lines = re.sub(r"(?m)^\s*#.*\n", "", text).replace("\\\n", " ").splitlines()
    config: dict[str, Any] = {}
    for line in filter(str.strip, lines):
        instruction, rest = Template(line).substitute(arguments).split(maxsplit=1)
        match instruction:
            case "ARG" | "COPY":
                pass
            case "LABEL":
                config.setdefault("Labels", {}).update(word.split("=", 1) for word in shlex.split(rest))
            case "ENV":
                config.setdefault("Env", []).extend(shlex.split(rest))
            case "EXPOSE" | "VOLUME":
                config.setdefault("ExposedPorts" if instruction == "EXPOSE" else "Volumes", {}).update((word, {}) for word in rest.split())
            case "USER" | "WORKDIR" | "STOPSIGNAL":
                config[{"USER": "User", "WORKDIR": "WorkingDir", "STOPSIGNAL": "StopSignal"}[instruction]] = rest
            case "ENTRYPOINT" | "CMD":
                config[instruction.capitalize()] = json.loads(rest)
            case "HEALTHCHECK":
                config["Healthcheck"] = health_check(rest)
            case _:
                raise Failure(f"docker/Dockerfile: {__name__} does not know the instruction {instruction}")
    return config


def health_check(text: str) -> dict[str, Any]:
    """The arguments of HEALTHCHECK, with durations in seconds and a command in JSON."""
    options, command = text.split("CMD", 1)
    check: dict[str, Any] = {"Test": ["CMD", *json.loads(command)]}
    for name, value in re.findall(r"--([\w-]+)=(\S+)", options):
        if name == "retries":
            check["Retries"] = int(value)
        else:
            check[HEALTH_DURATIONS[name]] = int(value.removesuffix("s")) * NANOS_PER_SECOND
    return check
