import sys

from support import REPOSITORY, run


def test_mypy_rejects_wrong_arguments_and_infers_results():
    directory = REPOSITORY / "python"
    assert "Success" in run(sys.executable, "-m", "mypy", "--strict", "tests/typed_usage.py", cwd=directory)
