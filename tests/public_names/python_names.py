"""Print the public names of the Python client, which must be on PYTHONPATH."""
import dataclasses
import dis
import inspect

import holdfast

# The methods that `with` and `for` call are public, although their names start with an underscore.
PROTOCOL_METHODS = {"__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__next__",
                    "__aiter__", "__anext__"}


def print_parameters(name, function):
    for parameter in inspect.signature(function).parameters:
        if parameter != "self":
            print(f"{name}({parameter}=)")


def instance_attributes(cls):
    """Return the attributes that the constructors of the class and its bases assign."""
    constructors = filter(inspect.isfunction, (vars(base).get("__init__") for base in cls.__mro__))
    return {step.argval for constructor in constructors for step in dis.get_instructions(constructor)
            if step.opname == "STORE_ATTR"}


def print_class(name, cls):
    for base in cls.__mro__[1:]:
        if base is Exception or base.__name__ in holdfast.__all__:
            print(f"{name} extends {base.__name__}")
    # Programs get locks and watches from a client, so the constructors of those classes are private.
    if name.endswith("Client") or dataclasses.is_dataclass(cls) or issubclass(cls, Exception):
        print_parameters(name, cls.__init__)
    members = instance_attributes(cls) | set(getattr(cls, "__dataclass_fields__", ()))
    members.update(*(vars(base) for base in cls.__mro__ if base.__module__.startswith("holdfast")))
    for member in members:
        if member in PROTOCOL_METHODS:
            print(f"{name}.{member}")
        elif not member.startswith("_"):
            print(f"{name}.{member}")
            if inspect.isfunction(getattr(cls, member, None)):
                print_parameters(f"{name}.{member}", getattr(cls, member))


def main():
    for name in holdfast.__all__:
        value = getattr(holdfast, name)
        print(name)
        if inspect.isclass(value):
            print_class(name, value)
        elif inspect.isfunction(value):
            print_parameters(name, value)


if __name__ == "__main__":
    main()
