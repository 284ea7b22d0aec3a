"""Rewrite a module into an equivalent one in which mutmut reaches every decision of the chosen functions.

* mutmut never drops a condition. Each condition therefore becomes `True and CONDITION`, which is called a switch here.
  mutmut turns a switch into `False and CONDITION` and into `True or CONDITION`.
* mutmut leaves out every function that has a decorator. The chosen functions, such as properties, therefore get their
  decorators by an assignment, and all other functions get a decorator without an effect.
"""

import ast

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
_DECORATORS_THAT_MUTMUT_KNOWS = {"staticmethod", "classmethod"}
_WITHOUT_SWITCH = (ast.BoolOp, ast.IfExp, ast.Constant, ast.JoinedStr, ast.Tuple, ast.List, ast.Dict)
"""The expressions that consist of other conditions, or that are only the default value after an `or`."""


def source_for_mutmut(source, functions):
    """Return the module with each statement on one line. If `functions` is empty, all functions are chosen."""
    module = ast.parse(source)
    for scope in (module, *(node for node in module.body if isinstance(node, ast.ClassDef))):
        statements = []
        for node in scope.body:
            statements.append(node)
            if not isinstance(node, _FUNCTIONS):
                continue
            if functions and node.name not in functions:
                node.decorator_list.append(ast.parse("lambda function: function", mode="eval").body)
            else:
                _add_switches(node)
                statements += _move_decorators_to_assignments(node)
        scope.body = statements
    return f"{ast.unparse(module)}\n"


def _move_decorators_to_assignments(function):
    decorators = [ast.unparse(decorator) for decorator in reversed(function.decorator_list)]
    if set(decorators) <= _DECORATORS_THAT_MUTMUT_KNOWS:
        return []
    function.decorator_list = []
    return [ast.parse(f"{function.name} = {decorator}({function.name})").body[0] for decorator in decorators]


def _add_switches(function):
    for node in list(ast.walk(function)):
        if isinstance(node, ast.If):
            node.test = _switch(node.test)
        elif isinstance(node, ast.comprehension):
            node.ifs = [_switch(condition) for condition in node.ifs]
        elif isinstance(node, ast.BoolOp):
            node.values = [_switch(operand) for operand in node.values]


def _switch(condition):
    if isinstance(condition, _WITHOUT_SWITCH):
        return condition
    return ast.BoolOp(ast.And(), [ast.Constant(True), condition])


class _SwitchRemover(ast.NodeTransformer):
    def visit_BoolOp(self, node):
        self.generic_visit(node)
        if isinstance(node.op, ast.And):
            node.values = [operand for operand in node.values if not _is_true(operand)]
        return node.values[0] if len(node.values) == 1 else node


def _is_true(node):
    return isinstance(node, ast.Constant) and node.value is True


def without_switches(function):
    """Remove the switches that mutmut has not changed, so that a mutant reads like the source."""
    return _SwitchRemover().visit(function)
