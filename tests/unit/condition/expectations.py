"""Find the strings that tests expect to see, by reading their syntax trees."""

import ast
from collections import defaultdict

_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)


def expected_strings(sources):
    """Return the strings that the code which these modules' tests can reach asserts, compares or passes to a step.

    A string does not count in a comment, in unused code, in a negative assertion or in a plain list of names.
    """
    statements = [statement for source in sources for statement in ast.parse(source).body]
    return {string for statement in _reachable(statements) for string in _expected_in(statement, is_used=False)}


def _reachable(statements):
    """Return the tests, the code that runs on import, and all definitions whose names these lead to."""
    definitions, pending = defaultdict(list), []
    for statement in statements:
        names = _defined_names(statement)
        for name in names:
            definitions[name].append(statement)
        if not names or names[0].startswith(("test_", "Test")):
            pending.append(statement)
    found = set()
    while pending:
        statement = pending.pop()
        found.add(statement)
        for name in _used_names(statement):
            pending += definitions.pop(name, [])
    return found


def _defined_names(statement):
    if isinstance(statement, _DEFINITIONS):
        return [statement.name]
    targets = statement.targets if isinstance(statement, ast.Assign) else []
    return [node.id for target in targets for node in ast.walk(target) if isinstance(node, ast.Name)]


def _used_names(statement):
    """Yield the variables, the attributes and the parameters in a statement. A parameter can name a fixture."""
    for node in ast.walk(statement):
        match node:
            case ast.Name(id=name) | ast.Attribute(attr=name) | ast.arg(arg=name):
                yield name


def _expected_in(node, *, is_used):
    if isinstance(node, ast.Constant) and is_used:
        yield node.value
    if isinstance(node, ast.Assert) and _is_negative(node.test):
        return
    is_used = is_used or isinstance(node, ast.Assert | ast.Call | ast.Compare | ast.Subscript)
    keys = node.keys if isinstance(node, ast.Dict) else []  # A key names a row in a table of cases.
    for child in ast.iter_child_nodes(node):
        yield from _expected_in(child, is_used=is_used or child in keys)


def _is_negative(condition):
    match condition:
        case ast.UnaryOp(op=ast.Not()) | ast.Compare(ops=[ast.NotIn()]):
            return True
        case ast.Compare(ops=[ast.Eq()], comparators=[ast.List(elts=[]) | ast.Dict(keys=[])]):
            return True
    return False
