#!/usr/bin/env python3
"""Prints the public API of the Python SDK, one entry per line.

    python_api.py SOURCE_DIRECTORY

It parses the sources instead of importing them, so it needs neither Django, pytest nor OpenTelemetry.
Each parameter is a separate entry, so that a new optional parameter changes no existing entry.
"""

import ast
import sys
from collections.abc import Iterator
from importlib.util import resolve_name
from pathlib import Path

Function = ast.FunctionDef | ast.AsyncFunctionDef


class Package:
    """The parsed modules of the SDK."""

    def __init__(self, source: Path) -> None:
        self.modules: dict[str, dict[str, list[ast.stmt]]] = {}
        self.imports: dict[tuple[str, str], tuple[str, str]] = {}
        for file in source.glob("raftsman/**/*.py"):
            parts = file.relative_to(source).with_suffix("").parts
            module = ".".join(parts).removesuffix(".__init__")
            tree = ast.parse(file.read_text(encoding="utf-8"))
            self.modules[module] = definitions(tree.body)
            for node in ast.walk(tree):
                if isinstance(node, ast.ImportFrom):
                    origin = resolve_name("." * node.level + (node.module or ""), ".".join(parts[:-1]))
                    self.imports |= {(module, name.asname or name.name): (origin, name.name) for name in node.names}

    def entries(self) -> Iterator[str]:
        for module, defined in self.modules.items():
            if "._" in module:
                continue
            yield f"module {module}"
            match defined.get("__all__"):
                case [ast.Assign(value=exported)]:
                    names = ast.literal_eval(exported)
                case _:
                    names = [name for name in defined if not name.startswith("_")]
            for name in names:
                for origin, node in self.resolve(module, name):
                    yield f"from {module} import {name}"
                    yield from self.describe(name, origin, node)

    def resolve(self, module: str, name: str) -> list[tuple[str, ast.stmt]]:
        """Follows imports and aliases to a name's definitions. Names from other packages have none."""
        nodes = self.modules.get(module, {}).get(name, [])
        match nodes:
            case [] if (module, name) in self.imports:
                return self.resolve(*self.imports[module, name])
            case [ast.Assign(value=ast.Name(id=target))] if found := self.resolve(module, target):
                return found
            case [ast.Assign(value=ast.Call(func=ast.Name(id="TypeVar" | "ParamSpec")))]:
                return []
        return [(module, node) for node in nodes]

    def describe(self, path: str, module: str, node: ast.stmt) -> Iterator[str]:
        if isinstance(node, ast.ClassDef):
            yield from self.describe_class(path, module, node)
        elif isinstance(node, Function):
            yield from self.describe_function(path, module, node)
        elif isinstance(node, ast.AnnAssign):
            yield f"{path}: {ast.unparse(node.annotation)}{suffix(' = ', node.value)}"
        else:
            yield path

    def describe_class(self, path: str, module: str, node: ast.ClassDef) -> Iterator[str]:
        for base in node.bases:
            if is_public(ast.unparse(base)):
                yield f"{path} extends {ast.unparse(base)}"
            for origin, parent in self.resolve(module, ast.unparse(base).partition("[")[0]):
                yield from self.describe(path, origin, parent)
        for option in [*node.decorator_list, *node.keywords]:
            yield f"{path} is {ast.unparse(option)}"
        if any("dataclass" in ast.unparse(decorator) for decorator in node.decorator_list):
            fields = [ast.unparse(field.target) for field in node.body if isinstance(field, ast.AnnAssign)]
            yield from (f"{path}.{name} is field {index}" for index, name in enumerate(fields) if is_public(name))
        for name, members in definitions(node.body).items():
            if is_public(name):
                for member in members:
                    yield from self.describe(f"{path}.{name}", module, member)
        for child in ast.walk(node):
            match child:
                case ast.Attribute(value=ast.Name(id="self"), attr=name, ctx=ast.Store()) if is_public(name):
                    yield f"{path}.{name}"

    def describe_function(self, path: str, module: str, node: Function) -> Iterator[str]:
        arguments = node.args
        positional = [*arguments.posonlyargs, *arguments.args]
        defaults = [*[None] * (len(positional) - len(arguments.defaults)), *arguments.defaults, *arguments.kw_defaults]
        parameters = list(zip([*positional, *arguments.kwonlyargs], defaults, strict=True))
        required = ", ".join(parameter.arg for parameter, default in parameters if default is None)
        yield f"{path}({required}){' async' if isinstance(node, ast.AsyncFunctionDef) else ''}{suffix(' -> ', node.returns)}"
        for index, (parameter, default) in enumerate(parameters):
            if parameter.arg not in ("self", "cls"):
                kind = f"parameter {index}" if parameter in positional else "keyword"
                marker = ", /" if parameter in arguments.posonlyargs else ""
                yield f"{path} {kind} {ast.unparse(parameter)}{suffix(' = ', default)}{marker}"
        if arguments.vararg:
            yield f"{path} *args{suffix(': ', arguments.vararg.annotation)}"
        match arguments.kwarg:
            case ast.arg(annotation=ast.Subscript(slice=ast.Name(id=options))) if not is_public(options):
                # The keys of a private TypedDict are public keywords.
                for origin, keywords in self.resolve(module, options):
                    yield from self.describe(f"{path} **kwargs", origin, keywords)
            case ast.arg(annotation=annotation):
                yield f"{path} **kwargs{suffix(': ', annotation)}"
        for decorator in node.decorator_list:
            if isinstance(decorator, ast.Call) and ast.unparse(decorator.func).endswith("keyword_aliases"):
                yield from (f"{path} keyword alias {alias.arg}" for alias in decorator.keywords)
            elif ast.unparse(decorator) != "overload":
                yield f"{path} is {ast.unparse(decorator)}"


def definitions(body: list[ast.stmt]) -> dict[str, list[ast.stmt]]:
    """Groups statements by the name that they define. An overloaded function has several."""
    found: dict[str, list[ast.stmt]] = {}
    for node in body:
        match node:
            case ast.ClassDef(name=name) | ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                found.setdefault(name, []).append(node)
            case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
                found.setdefault(name, []).append(node)
            case ast.If():
                found |= definitions(node.orelse) | definitions(node.body)
    return found


def is_public(name: str) -> bool:
    return not name.startswith("_") or (name.endswith("__") and name not in ("__post_init__", "__slots__"))


def suffix(separator: str, node: ast.expr | None) -> str:
    return separator + ast.unparse(node) if node else ""


if __name__ == "__main__":
    print(*sorted(set(Package(Path(sys.argv[1])).entries())), sep="\n")
