"""The failure of a check. Unlike `assert`, `require` also works under `python -O`."""


class CheckFailedError(Exception):
    """The binary or SDK under test does not behave as the release did."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise CheckFailedError(message)
