import uuid
from collections.abc import Iterator

import pytest

from helpers import call


@pytest.fixture
def name() -> Iterator[str]:
    """A new name for a topic, group or transactional id. The faults are cleared after the test."""
    yield f"test-{uuid.uuid4()}"
    call("DELETE")
