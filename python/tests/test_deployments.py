"""Declared functions whose code changes while they wait, and the states that they publish."""

import dataclasses
import json
from typing import Literal, NamedTuple

import pydantic
import pytest

import mwqueue as mw
from mwqueue._replay.declared.matching import call_digests, digest

code = {}  # the current version of the function's body


@mw.task(durable=True)
def deployed():
    return code["body"]()


def dataclass_versions():
    @dataclasses.dataclass
    class Address:
        city: str = ""

    @dataclasses.dataclass
    class Old:
        customer: str
        paid: bool = False

    @dataclasses.dataclass
    class New:
        customer: str
        coupon: str = "none"
        tags: list[str] = dataclasses.field(default_factory=list)
        address: Address = dataclasses.field(default_factory=Address)

    return Old, New


def model_versions():
    class Old(pydantic.BaseModel):
        customer: str
        paid: bool = False

    class New(pydantic.BaseModel):
        customer: str
        coupon: str = "none"

    return Old, New


class OldRow(NamedTuple):
    customer: str


class NewRow(NamedTuple):
    customer: str
    coupon: str = "none"


invoices = []


@mw.task
def invoice(bill, notify=False):
    invoices.append(bill)


def as_one_class(versions):
    """Give both versions the same name, as in a deployment."""
    for version in versions:
        version.__name__ = "Bill"
    return versions


def submit_in_a_workflow(bill):
    workflow = mw.Workflow("billing")
    workflow.add(invoice, bill)
    workflow.submit()


CALLS = {
    "submit": invoice.submit,
    "nested": lambda bill: invoice.submit({"bills": [bill, (bill,)]}),
    "batch": lambda bill: mw.submit_all([invoice.prepare(bill)]),
    "array": lambda bill: invoice.map([bill]),
    "workflow": submit_in_a_workflow,
}


def deploy(before, after):
    """Make a call, wait, and replay the call as `after`. Return the handle."""
    invoices.clear()
    code["body"] = lambda: [before(), mw.receive("renew")][1]
    handle = deployed.submit()
    code["body"] = lambda: [after(), mw.receive("renew")][1]
    handle.send("renew", "yes")
    return handle


@pytest.mark.parametrize("call", CALLS.values(), ids=CALLS)
@pytest.mark.parametrize("versions", [dataclass_versions(), model_versions(), (OldRow, NewRow)])
def test_a_field_with_its_default_can_be_added_or_removed(mw_inline, call, versions):
    old, new = map(mw.register_type, as_one_class(versions))
    handle = deploy(lambda: call(old(customer="ann")), lambda: call(new(customer="ann")))
    assert (handle.result(), len(invoices)) == ("yes", 1)


@pytest.mark.parametrize("versions", [dataclass_versions(), model_versions()])
def test_a_message_can_gain_a_field(mw_inline, versions):
    def send(bill):
        mw.send(mw.current_job().task_id, "bill", [bill])

    old, new = as_one_class(versions)
    assert deploy(lambda: send(old(customer="ann")), lambda: send(new(customer="ann"))).result() == "yes"


class Email(pydantic.BaseModel):
    user: str
    channel: Literal["email"] = "email"


class Sms(pydantic.BaseModel):
    user: str
    channel: Literal["sms"] = "sms"


class Notice(pydantic.BaseModel):
    via: Email | Sms


@pytest.mark.parametrize("wrap", [lambda via: via, lambda via: {"all": [Notice(via=via)]}])
def test_classes_that_differ_only_in_defaults_are_other_calls(mw_inline, wrap):
    children = []

    def notify(*channels):
        children.append({each: invoice.submit(wrap(each(user="ann"))).id for each in channels})

    for each in Email, Sms, Notice:
        mw.register_type(each)
    deploy(lambda: notify(Email, Sms), lambda: notify(Sms, Email)).result()
    assert children[0] == children[1]


def test_an_argument_with_its_default_can_be_added(mw_inline):
    handle = deploy(lambda: invoice.submit("ann"), lambda: invoice.submit("ann", notify=False))
    assert (handle.result(), invoices) == ("yes", ["ann"])


@pytest.mark.parametrize(
    ("before", "after"), [({"ann": 0}, {"bob": 0}), ({}, {"coupon": ""}), (NewRow("ann"), NewRow("ann", ""))]
)
def test_other_changes_name_the_remedy(before, after):
    mw.register_type(NewRow)
    with mw.inline():
        error = deploy(lambda: invoice.submit(before), lambda: invoice.submit(after)).exception()
    assert "match_by_order(), which repeats no work" in str(error) and len(invoices) == 1


def test_the_outer_digests_are_those_of_release_1_3():
    text = json.dumps([{"bill": {"customer": "task-7", "paid": False}}], sort_keys=True)
    bill = {"bill": dataclass_versions()[0]("task-7")}
    digests = call_digests([bill], [bill], "task-7")
    assert (digests.exact, digests.portable) == (digest(text), digest(text.replace("task-7", "self")))
    assert digests.significant == digest('[{"bill": {"customer": "self"}}]')


def test_only_a_complete_replay_changes_the_state():
    def stages(*names):
        for name in names:
            mw.publish_state(name)
            mw.receive("next")

    with mw.inline():
        for body, want in [
            (lambda: [mw.publish_state("new"), 1 / 0], "paid"),
            (lambda: mw.publish_state("closed"), "closed"),
            (lambda: stages("paid", "shipped"), "shipped"),
        ]:
            code["body"] = lambda: stages("new", "paid")
            (handle := deployed.submit()).send("next")
            code["body"] = body
            handle.send("next")
            assert handle.published_state() == want


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        (lambda: mw.publish_state("x" * (64 << 10)), "limit is 64 KiB"),
        (lambda: mw.publish_state(object()), "cannot encode object"),
        (lambda: mw.step("charge", mw.publish_state, 1), "inside the step"),
    ],
)
def test_an_invalid_state_fails_the_task(body, problem):
    code["body"] = body
    with mw.inline():
        assert problem in str(deployed.submit().exception())
