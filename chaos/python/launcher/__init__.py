"""Starts members and other programs for the tests and benchmarks in Python.

It needs only the standard library and no installation: add `chaos/python` to `sys.path`.
"""

from launcher.member import Member, Refused
from launcher.ports import Ports, reserve_ports
from launcher.process import Failed, Process, until, with_variables

__all__ = ["Failed", "Member", "Ports", "Process", "Refused", "reserve_ports", "until", "with_variables"]
