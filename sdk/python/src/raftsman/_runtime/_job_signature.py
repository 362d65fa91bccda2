"""Maps between a job's payload and the parameters of its function.

The payload is either the value of the first parameter, or a JSON object of arguments by name. `bind` marks the latter with its
media type. Without that mark, a function that can be called with one payload gets it as a whole if it fits. For a function with
a single parameter, `bind` therefore sends an ordinary payload.
"""

import contextlib
import functools
import inspect
import types
import typing
from collections.abc import Callable, Mapping
from inspect import Parameter
from typing import Any

from .._encoding import _ambiguity, _serialization
from .._encoding._annotations import NONE, TAG_FIX, class_of, nested_types, unwrap
from .._encoding._decoder import Decoder
from .._encoding._secrecy import Mismatch, holds_secret, shown
from .._support._signatures import signature
from ..context import JobContext
from ..errors import UnreadableValue
from ..run_failure import RunFailure

_CONTEXT_NAMES = ("ctx", "context")
_POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
_VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
#: The types whose payloads are not JSON.
_RAW = (str, bytes, bytearray, memoryview)


class JobSignature:
    """The parameters of a job's function."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function, self._name = function, function_name(function)
        self._all = _parameters(function)
        self._failures = [item.name for item in self._all if _is_annotated(item, RunFailure)]
        #: The parameters that the SDK supplies.
        self._contexts = [*_context_names(self._all), *self._failures]
        self._signature = inspect.Signature([item for item in self._all if item.name not in self._contexts])
        self._named = {name: item for name, item in self._signature.parameters.items() if item.kind not in _VARIADIC}
        variadic = {item.kind: item for item in self._all if item.kind in _VARIADIC}
        self._keywords = variadic.get(Parameter.VAR_KEYWORD)
        # `*args, **kwargs` is usually a wrapper, whose function may not expect the keys of a payload.
        self.takes_any_key = self._keywords is not None and Parameter.VAR_POSITIONAL not in variadic
        # A decorator may supply keyword-only arguments itself.
        is_decorated = hasattr(function, "__wrapped__")
        self._required = [
            name
            for name, item in self._named.items()
            if item.default is Parameter.empty and (item.kind in _POSITIONAL or not is_decorated)
        ]
        first = next((item for item in self._named.values() if item.kind in _POSITIONAL), None)
        #: The parameter that takes the whole payload, unless the function needs more than that.
        self._payload = first if first and self._required in ([], [first.name]) else None
        #: The same parameter, if the function takes nothing else.
        self.single = self._payload if len(self._named) == 1 and self._keywords is None else None
        self._types: dict[str, Any] = {}
        self._round_trips: dict[str, _ambiguity.RoundTrip] = {}

    def resolve(self) -> None:
        """Resolves the types that every call needs. This is deferred because they may be defined after the function."""
        vars(self).pop("takes_secret", None)
        for parameter in [self._payload] if self._payload else [self._named[name] for name in self._required]:
            for first, second in _ambiguity.identical_classes(self._type_of(parameter)):
                raise TypeError(
                    f"parameter {parameter.name} of {self._name} cannot distinguish {first} from {second},"
                    f" because they have the same fields; {TAG_FIX}"
                )

    @functools.cached_property
    def takes_secret(self) -> bool:
        """Whether the type of a parameter contains one of pydantic's secrets, which makes the payload secret."""
        for parameter in self._signature.parameters.values():
            with contextlib.suppress(TypeError):  # The type may exist only for type checkers.
                if any(holds_secret(class_of(kind)) for kind in nested_types(self._type_of(parameter))):
                    return True
        return False

    def has_parameter(self, name: str) -> bool:
        """Whether the function has a parameter of this name, other than its context."""
        return name in self._named

    def name_arguments(self, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
        """Returns the arguments of a call by name. Raises `TypeError` if the function does not take them."""
        try:
            arguments = dict(self._signature.bind_partial(*args, **kwargs).arguments)
            extra = arguments.pop(self._keywords.name, {}) if self._keywords else {}
            if unnamed := [name for name in arguments if name not in self._named]:
                raise TypeError(f"*{unnamed[0]} is not supported, because arguments are sent by name; use a list")
            if missing := [name for name in self._required if name not in arguments]:
                raise TypeError(f"missing a required argument: {missing[0]!r}")
            if reserved := [name for name in extra if name in self._named or name in self._contexts]:
                raise TypeError(f"multiple values for argument {reserved[0]!r}")
        except TypeError as error:
            raise TypeError(f"invalid arguments for {self._name}: {error}") from None
        arguments.update(extra)
        is_named = self.payload_of(arguments)[1] == _serialization.ARGUMENTS
        for name, value in arguments.items():
            self._check(name, value, _ambiguity.as_argument if is_named else _ambiguity.as_payload, include_untyped=True)
        return arguments

    def payload_of(self, arguments: Mapping[str, Any]) -> tuple[Any, str | None]:
        """Returns the payload for arguments by name, and its media type unless that is the default for the payload."""
        if self.single and not arguments:
            return None, None
        if self.single and self._survives_as_payload(self.single, value := arguments[self.single.name]):
            if value is None and self.single.default is not None and self.single.default is not Parameter.empty:
                return b"null", _serialization.JSON  # No payload would mean the default.
            return value, None
        return dict(arguments), _serialization.ARGUMENTS

    def check_payload(self, payload: Any) -> None:
        """Raises `UnreadableValue` if a part of the payload would arrive as another class."""
        if self._payload:
            values = {self._payload.name: payload}
        else:
            values = {name: payload[name] for name in self._named if name in payload} if isinstance(payload, Mapping) else {}
        for name, value in values.items():
            self._check(name, value, _ambiguity.as_payload if self._payload else _ambiguity.as_argument, include_untyped=False)

    def decode(self, job: JobContext, *, reject_missing_fields: bool) -> dict[str, Any]:
        """Returns the arguments by name. Raises `ValueError` if the payload does not fit."""
        parameter = self._payload
        if job.content_type == _serialization.ARGUMENTS and job.payload.lstrip().startswith(b"{"):
            return self._decode_arguments(job, reject_missing_fields)
        if parameter is None:
            return self._decode_arguments(job, reject_missing_fields) if self._named or self.takes_any_key else {}
        has_default = not job.payload and parameter.default is not Parameter.empty
        if has_default and _serialization.is_absent(job.payload, job.content_type):
            return {parameter.name: parameter.default}
        source = job.payload, self._type_of(parameter), job.content_type
        try:
            value = _serialization.read_exactly(*source, reject_missing_fields=reject_missing_fields)
        except UnreadableValue:
            if has_default or (parameter.default is None and job.payload == b"null"):
                return {parameter.name: parameter.default}
            if self._names_parameters(job):
                return self._decode_arguments(job, reject_missing_fields)
            value = _serialization.read(*source, reject_missing_fields=reject_missing_fields)
        if len(self._named) > 1 and isinstance(value, (str, bytes)) and self._names_parameters(job):
            raise Mismatch(
                f"it could be the text of {parameter.name} or the arguments of {self._name};"
                f" submit bind({self._name}, ...), or use the content type {_serialization.ARGUMENTS} or {_serialization.TEXT}"
            )
        return {parameter.name: value}

    def call(self, arguments: dict[str, Any], job: JobContext | None) -> Any:
        """Calls the function. Leading arguments are passed by position, as decorators expect."""
        args, kwargs = [], dict(arguments)
        for name in self._contexts:
            kwargs[name] = job and job.failure if name in self._failures else job
        for item in self._all:
            if item.kind not in _POSITIONAL or (item.name not in kwargs and item.kind is not Parameter.POSITIONAL_ONLY):
                break
            args.append(kwargs.pop(item.name, item.default))
        return self._function(*args, **kwargs)

    def _names_parameters(self, job: JobContext) -> bool:
        document = _serialization.read(job.payload, Any, job.content_type)
        return isinstance(document, dict) and bool(document) and set(self._required) <= document.keys() <= self._named.keys()

    def _decode_arguments(self, job: JobContext, reject_missing_fields: bool) -> dict[str, Any]:
        document = _serialization.read(job.payload, Any, job.content_type)
        if not isinstance(document, dict):
            # A step inherits its workflow's payload, and a function with a context may be reading `ctx.payload`.
            if self._required or (document is not None and not (job.step or self._contexts)):
                names = ", ".join(self._required or self._named) or "arguments"
                raise Mismatch(f"expected a JSON object with {names}; submit bind({self._name}, ...)")
            return {}
        if missing := [name for name in self._required if name not in document]:
            raise Mismatch(f"{missing[0]} is missing")
        is_bound = job.content_type == _serialization.ARGUMENTS
        keywords = self._keywords if is_bound or self.takes_any_key else None
        decoder = Decoder(job.payload, document, reject_missing_fields=reject_missing_fields)
        arguments: dict[str, Any] = {}
        unknown = []
        for name, value in document.items():
            parameter = None if name in self._contexts else self._named.get(name, keywords)
            if parameter is None:
                unknown.append(name)
            elif value is None and parameter.default is None:
                arguments[name] = None
            elif value is None and not is_bound and _is_optional_keyword(parameter):
                arguments[name] = parameter.default
            else:
                arguments[name] = decoder.convert(value, self._type_of(parameter), shown(name) if parameter is keywords else name)
        # A step inherits its workflow's payload, which also has the keys of other steps. A failure handler inherits its job's.
        if unknown and not job.step and not job.failure:
            raise Mismatch(f"{self._name} has no parameter {shown(unknown[0])}")
        return arguments

    def _survives_as_payload(self, parameter: Parameter, value: Any) -> bool:
        """Text and bytes are sent without quotes, so that they can be mistaken for JSON, and any JSON for them."""
        target = Any
        with contextlib.suppress(TypeError):  # The type may not be defined yet.
            target = unwrap(self._type_of(parameter))
        members = [unwrap(member) for member in typing.get_args(target)] if class_of(target) is typing.Union else [target]
        if value is None:
            return parameter.default is None or any(member in (Any, object, NONE) for member in members)
        if type(value) is target or not (isinstance(value, _RAW) or any(member in _RAW for member in members)):
            return True
        try:
            data, media_type = _serialization.write_payload(value)
            received = _serialization.read_exactly(data, target, media_type)
        except Exception:
            return False
        return isinstance(value, type(received)) or not (isinstance(received, _RAW) or isinstance(value, _RAW[1:]))

    def _check(self, name: str, value: Any, transfer: Callable[[Any, Any], Any], *, include_untyped: bool) -> None:
        parameter = self._named.get(name, self._keywords)
        assert parameter is not None
        if parameter.name not in self._round_trips:
            try:
                self._round_trips[parameter.name] = _ambiguity.RoundTrip(self._type_of(parameter))
            except TypeError:  # The type may not be defined yet.
                return
        self._round_trips[parameter.name].check(value, name, transfer, include_untyped=include_untyped)

    def _type_of(self, parameter: Parameter) -> Any:
        if parameter.name not in self._types:
            try:
                self._types[parameter.name] = resolve_annotation(parameter.annotation, self._function)
            except Exception as error:
                fix = "import it at module level, outside TYPE_CHECKING"
                raise TypeError(
                    f"cannot resolve the type of parameter {parameter.name} of {self._name}: {error}; {fix}"
                ) from None
        return self._types[parameter.name]


def resolve_annotation(annotation: Any, function: Callable[..., Any]) -> Any:
    """Resolves only one annotation of a function, because the others may name types that exist only for type checkers."""
    if annotation is Parameter.empty:
        return Any
    owner = inspect.unwrap(function)
    while isinstance(owner, functools.partial):
        owner = inspect.unwrap(owner.func)
    names = getattr(owner, "__globals__", None) or getattr(inspect.getmodule(owner), "__dict__", {})
    parameters = {item.__name__: item for item in getattr(owner, "__type_params__", ())}
    holder = types.SimpleNamespace(__annotations__={"value": annotation})
    try:
        return typing.get_type_hints(holder, names, parameters, include_extras=True)["value"]
    except Exception:
        if isinstance(annotation, str):
            raise
        return annotation  # The items of `list["Unknown"]` stay parsed JSON.


def function_name(function: Callable[..., Any]) -> str:
    return getattr(function, "__qualname__", repr(function))


def _is_optional_keyword(parameter: Parameter) -> bool:
    return parameter.kind is Parameter.KEYWORD_ONLY and parameter.default is not Parameter.empty


def _parameters(function: Callable[..., Any]) -> list[Parameter]:
    """A payload must not replace the keywords of a partial. A built-in function without a signature takes a payload."""
    fixed = function.keywords if isinstance(function, functools.partial) else {}
    try:
        parameters = signature(function).parameters.values()
    except ValueError:
        return [Parameter("payload", Parameter.POSITIONAL_ONLY)]
    return [item for item in parameters if item.name not in fixed and not (fixed and item.kind is Parameter.VAR_KEYWORD)]


def _context_names(parameters: list[Parameter]) -> list[str]:
    """An unannotated `context` after two other parameters is an ordinary argument, such as the variables of a template."""
    names: list[str] = []
    for index, item in enumerate(parameters):
        if item.annotation is Parameter.empty:
            is_early = item.kind in _POSITIONAL and index - len(names) < 2
            is_context = item.name in _CONTEXT_NAMES if is_early else item.name == "ctx" and item.default is Parameter.empty
        else:
            is_context = _is_annotated(item, JobContext)
        if is_context and item.kind not in _VARIADIC:
            names.append(item.name)
    return names


def _is_annotated(parameter: Parameter, kind: type) -> bool:
    if isinstance(parameter.annotation, str):
        return parameter.annotation.strip("'\"").rpartition(".")[2] == kind.__name__
    return parameter.annotation is kind
