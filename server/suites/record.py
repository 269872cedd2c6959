"""Reports the results of unittest and pytest to `harness`, one line for each as soon as it is known."""

import json
import os
import unittest


def record(test, outcome, message=""):
    with open(os.environ["RECORDS"], "a") as file:
        print(json.dumps([test, outcome, message]), file=file)


class Result(unittest.TextTestResult):
    planned = []

    @classmethod
    def plan(cls, suite):
        for test in suite:
            if isinstance(test, unittest.TestSuite):
                cls.plan(test)
            else:
                cls.planned.append(test.id())
                record(test.id(), "planned")
        return suite

    def record(self, test, outcome, error=None):
        message = f"{error[0].__name__}: {error[1]}" if error else ""
        name = getattr(test, "test_case", test).id()
        # The outcome of `setUpClass (NAME)` is that of all tests of the class.
        group = name.partition(" (")[2].removesuffix(")") + "."
        for name in [planned for planned in self.planned if planned.startswith(group)] or [name]:
            record(name, outcome, message)

    def addSuccess(self, test):
        self.record(test, "passed")

    def addSkip(self, test, reason):
        self.record(test, "skipped")

    def addExpectedFailure(self, test, error):
        self.record(test, "skipped")

    def addUnexpectedSuccess(self, test):
        record(test.id(), "failed", "the test is expected to fail, but has passed")

    def addError(self, test, error):
        super().addError(test, error)
        self.record(test, "failed", error)

    addFailure = addError

    def addSubTest(self, test, subtest, error):
        if error:
            self.addError(subtest, error)


def pytest_collection_finish(session):
    for item in session.items:
        record(item.nodeid, "planned")


def pytest_runtest_logreport(report):
    if report.failed:
        crash = getattr(report.longrepr, "reprcrash", None)
        record(report.nodeid, "failed", crash.message if crash else report.longreprtext)
    elif report.skipped or report.when == "call":
        record(report.nodeid, report.outcome)


if __name__ == "__main__":
    import sys

    tests = Result.plan(unittest.defaultTestLoader.loadTestsFromNames(sys.argv[1:]))
    unittest.TextTestRunner(resultclass=Result).run(tests)
