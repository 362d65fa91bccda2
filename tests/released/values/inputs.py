"""Generates payloads and results. Each holds one generated value, so that a difference between two SDKs has one cause."""

import itertools
import json
from collections.abc import Callable
from dataclasses import dataclass
from datetime import date, timedelta
from random import Random

JSON, BYTES, TEXT = "application/json", "application/octet-stream", "text/plain; charset=utf-8"
# A result has no content type.
RESULT = ""

# The shape selects the types as which a probe decodes the text.
TEMPLATES = {
    "scalar": ["%s"],
    "list": ["[%s]", "[1, %s]"],
    "object": ['{"value":%s}', '{"value": [%s]}', '{"other":%s}'],
}
CONSTANTS = {
    "null": ["null"],
    "boolean": ["true", "false"],
    "zero or one": ["0", "1"],
    "empty string": ['""'],
    "empty collection": ["[]", "{}"],
}
GENERATORS: dict[str, Callable[[Random], str]] = {
    "small integer": lambda random: str(random.randint(-128, 127)),
    "unsigned byte": lambda random: str(random.randint(128, 255)),
    "long integer": lambda random: str(random.choice([-1, 1]) * random.randrange(2**53 + 1, 2**63, 2)),
    "integer beyond 64 bits": lambda random: str(random.randrange(2**64, 2**100)),
    "whole float": lambda random: f"{random.randint(-128, 127)}.0",
    "large whole float": lambda random: f"{random.randint(1, 9)}e{random.randint(16, 18)}",
    "fraction": lambda random: repr(random.uniform(-100, 100)),
    "long fraction": lambda random: f"{random.randrange(100)}.{random.randrange(10**20, 10**30)}",
    "tiny fraction": lambda random: f"{random.randint(1, 9)}e-{random.choice([60, 400])}",
    "huge number": lambda random: f"{random.randint(1, 9)}e{random.choice([60, 400])}",
    "quoted integer": lambda random: f'"{random.randint(-128, 127)}"',
    "string": lambda random: json.dumps(word(random), ensure_ascii=random.choice([True, False])),
    "cut string": lambda random: json.dumps(word(random) + chr(random.randint(0xD800, 0xDBFF))),
    "plain text": lambda random: word(random),
    "date": lambda random: f'"{day(random)}"',
    "local time": lambda random: f'"{time(random)}"',
    "time in UTC": lambda random: f'"{time(random)}Z"',
    "time with an offset": lambda random: f'"{time(random)}{random.choice(["+08:00", "-03:30"])}"',
}


@dataclass(frozen=True)
class Input:
    category: str
    shape: str
    content_type: str
    text: str


def generate(seed: int, rounds: int) -> list[Input]:
    """Every round puts a value of every category into every template."""
    random = Random(seed)
    values = [(category, text) for category, texts in CONSTANTS.items() for text in texts]
    values += [(category, generator(random)) for _ in range(rounds) for category, generator in GENERATORS.items()]
    inputs = []
    for (category, value), (shape, templates) in itertools.product(values, TEMPLATES.items()):
        content_types = [JSON, RESULT, BYTES, TEXT] if shape == "scalar" else [JSON, random.choice([RESULT, BYTES, TEXT])]
        inputs += [Input(category, shape, label, template % value) for template in templates for label in content_types]
    return inputs


def word(random: Random) -> str:
    return "w" + "".join(random.choices('az09 "\\<é订😀', k=random.randrange(8)))


def day(random: Random) -> date:
    return date(1990, 1, 1) + timedelta(days=random.randrange(30_000))


def time(random: Random) -> str:
    fraction = random.choice(["", ".000", ".250", ".123456", ".123456789"])
    return f"{day(random)}T{random.randrange(24):02}:{random.randrange(60):02}:{random.randrange(60):02}{fraction}"
