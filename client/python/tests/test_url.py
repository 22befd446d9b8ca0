"""One URL for the addresses, the secret and the CA (SPEC.md 13.36)."""

from __future__ import annotations

import asyncio
import base64
import json
import os
import random
import ssl
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from test_client import certificate
from test_direct import until
from test_once import VECTORS

import stile_lock as stile
from stile_lock._base import BaseClient
from stile_lock._driver.url import parse_url
from stile_lock._misspelt import VARIABLES
from stile_lock.testing import Server

URLS = json.loads((VECTORS / "urls.json").read_text())
GENERATED = URLS["urls"][0]["url"]
SECRET = "hunter2"
PATIENT: dict[str, Any] = {"connect_timeout": 30}


def cas_of(vector: dict[str, Any]) -> list[bytes]:
    return [bytes.fromhex(URLS["certificates"][name]) for name in vector.get("ca", [])]


def report_of(error: BaseException | None) -> str:
    """All that an error report can show: each error of the chain, and the variables of the client's frames."""
    parts = []
    while error:
        parts += [str(error), repr(error), repr(vars(error))]
        frames = (frame for frame, _ in traceback.walk_tb(error.__traceback__))
        parts += [repr(dict(frame.f_locals)) for frame in frames if frame.f_code.co_filename != __file__]
        error = error.__context__
    return "\n".join(parts)


def refusal(make: Callable[[], object]) -> str:
    with pytest.raises((ValueError, TypeError)) as caught:
        make()
    assert SECRET not in report_of(caught.value)
    return str(caught.value)


@pytest.fixture
def offline(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """The clients connect to nothing."""
    monkeypatch.setattr(BaseClient, "_drive", lambda self: None)
    monkeypatch.chdir(tmp_path)


def assert_uses(locks: stile.Client, expected: dict[str, Any]) -> None:
    settings = locks._settings
    assert [address.text for address in settings.addresses] == expected["addresses"]
    assert settings.read_secret().decode() == expected.get("secret", "")
    assert (settings.tls is not None) == expected["tls"]
    if "ca" in expected:
        assert callable(settings.tls)
        assert sorted(settings.tls().get_ca_certs(binary_form=True)) == sorted(cas_of(expected))
    assert SECRET not in repr([locks, vars(locks)])


@pytest.mark.usefixtures("offline")
@pytest.mark.parametrize("vector", URLS["urls"], ids=lambda vector: vector["name"])
def test_urls(vector: dict[str, Any]) -> None:
    if vector.get("refused"):
        assert "URL" in refusal(lambda: stile.Client(vector["url"]))
        assert "URL" in refusal(lambda: stile.AsyncClient([vector["url"]]))
    else:
        assert list(parse_url(vector["url"]).cas) == cas_of(vector)
        assert SECRET not in repr(parse_url(vector["url"]))
        assert_uses(stile.Client(vector["url"]), vector)
        assert_uses(stile.Client(iter([vector["url"]])), vector)


@pytest.mark.usefixtures("offline")
@pytest.mark.parametrize("vector", URLS["settings"], ids=lambda vector: vector["name"])
def test_settings(vector: dict[str, Any], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    for name, content in vector.get("files", {}).items():
        Path(name).write_bytes(content.encode())
    for name, value in vector["variables"].items():
        monkeypatch.setenv(name, value)
    options = {"addresses": vector["option"]} if "option" in vector else {}
    if "refused" in vector:
        message = refusal(lambda: stile.Client.from_env(**options))
        assert [name for name in vector["refused"] if name not in message] == []
    else:
        assert_uses(stile.Client.from_env(**options), vector["result"])
    assert SECRET not in caplog.text


def test_damaged_urls_give_a_url_or_an_error_without_the_secret() -> None:
    rng, pieces = random.Random(1), [*"@:,/?%[]= \n\0\u00e9\ud800\udc80", "", "%ff", "ca=", "A"]
    refusals = []
    for _ in range(2000):
        characters = list(rng.choice(URLS["urls"])["url"])
        for _ in range(rng.randrange(1, 4)):
            characters[rng.randrange(len(characters))] = rng.choice(pieces)
        try:
            assert parse_url("".join(characters)).addresses
        except ValueError as why:
            refusals.append(why)
    assert {type(why) for why in refusals} == {ValueError}
    assert SECRET not in repr(refusals)


@pytest.mark.usefixtures("offline")
def test_a_url_stands_alone() -> None:
    for addresses in (GENERATED.split(","), ["lock1", GENERATED], f"lock1,stiles://lock2:{SECRET}"):
        assert "URL" in refusal(lambda: stile.Client(addresses))  # noqa: B023
    two_in_one = base64.urlsafe_b64encode(b"".join(cas_of({"ca": ["one", "two"]}))).decode()
    assert "CA 1" in refusal(lambda: stile.Client(f"stiles://lock1?ca={two_in_one}"))
    assert "64 KiB" in refusal(lambda: stile.Client(GENERATED + "A" * 65536))


@pytest.mark.usefixtures("offline")
@pytest.mark.parametrize("url", [GENERATED, f"stile://{SECRET}@lock1", f"stiles://lock1:{SECRET}"], ids=range(3))
def test_a_url_in_the_wrong_place_is_not_shown(url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in sorted({*VARIABLES, "STILE_SECRET"} - {"STILE_URL", "STILE_ADDRS"}):
        with monkeypatch.context() as patch:
            patch.setenv(name, url)
            assert refusal(stile.Client.from_env).startswith(name)
    for option in ("name", "tls", "plaintext"):
        options: dict[str, Any] = {option: url}
        assert option in refusal(lambda: stile.Client("lock1", **options))  # noqa: B023


@pytest.mark.usefixtures("offline")
def test_the_error_of_another_option_does_not_show_the_url(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("STILE_URL", GENERATED)
    assert "connect_timeout" in refusal(lambda: stile.Client.from_env(connect_timeout=0))
    assert "retry" in refusal(lambda: stile.Client(GENERATED, retry=1))  # type: ignore[call-arg]


def test_the_frames_of_the_callers_error_keep_their_variables() -> None:
    def fail(order: int) -> None:
        raise KeyError(order)

    try:
        fail(42)
    except KeyError as earlier:
        refusal(lambda: stile.Client("stiles://"))
        frames = [frame for frame, _ in traceback.walk_tb(earlier.__traceback__)]
    assert frames[-1].f_locals["order"] == 42


def test_djangos_error_report_has_no_secret(tmp_path: Path) -> None:
    program = """
import os, sys, django, django.conf, django.views.debug, stile_lock
django.conf.settings.configure(DEBUG=True, SECRET_KEY="key")
django.setup()
def view():
    stile_lock.Client.from_env()
try:
    view()
except ValueError as error:
    reporter = django.views.debug.ExceptionReporter(None, ValueError, error, error.__traceback__.tb_next)
    print(reporter.get_traceback_html())
"""
    environment = os.environ | {"STILE_URL": f"stiles://{SECRET}@lock1:0"}
    page = subprocess.check_output([sys.executable, "-c", program], env=environment, cwd=tmp_path, timeout=100).decode()
    assert "address 1 of the URL" in page
    assert SECRET not in page


def test_a_url_without_tls_obeys_plaintext(stile_node: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stile_lock._driver.plaintext.is_local", lambda ip: False)
    url = f"stile://{SECRET}@{stile_node}"
    with stile.Client(url) as locks, pytest.raises(stile.NoConnection, match="not sent beyond loopback"):
        locks.acquire("door")
    with stile.Client(url, plaintext=True, **PATIENT) as locks:
        locks.acquire("door").release()
    file = tmp_path / "url"
    file.write_text(f"stile://{stile_node}")
    monkeypatch.setenv("STILE_URL_FILE", str(file))
    with stile.Client.from_env(**PATIENT) as locks:
        locks.acquire("door").release()
    file.write_text(url)
    with stile.Client.from_env() as locks, pytest.raises(stile.NoConnection, match="not sent beyond loopback"):
        locks.acquire("door")


class SecureNode:
    """The files of a node with TLS and a secret."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.flags = [f"--tls-cert={folder}/cert", f"--tls-key={folder}/key", f"--secret-file={folder}/secret"]
        self.replace(SECRET)

    def replace(self, secret: str) -> None:
        """Makes a new CA, like that of stile setup, and a certificate from it."""
        (self.folder / "secret").write_text(secret)
        new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2"
        ca = "-subj /CN=ca -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.pem"
        node = "-subj /CN=node -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1"
        for arguments in (ca, f"{node} -CA ca.pem -CAkey ca.key -keyout key -out cert"):
            subprocess.run(f"{new} {arguments}".split(), cwd=self.folder, check=True, capture_output=True)
        der = ssl.PEM_cert_to_DER_cert((self.folder / "ca.pem").read_text())
        self.ca = base64.urlsafe_b64encode(der).decode().rstrip("=")


OTHER_CA = GENERATED.partition("ca=")[2]


@pytest.fixture
def files(tmp_path: Path) -> SecureNode:
    return SecureNode(tmp_path)


@pytest.fixture
def server(files: SecureNode) -> Iterator[Server]:
    with Server(flags=files.flags) as server:
        yield server


def lock_once(locks: stile.Client) -> None:
    with locks:
        locks.acquire("door").release()


def failure_of(locks: stile.Client) -> str:
    with locks, pytest.raises(stile.NoConnection) as caught:
        locks.acquire("door")
    assert SECRET not in report_of(caught.value)
    return str(caught.value)


def test_a_url_and_the_options_at_a_real_node(
    files: SecureNode, server: Server, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def from_variable(url: str, **options: Any) -> stile.Client:
        monkeypatch.setenv("STILE_URL", url)
        return stile.Client.from_env(**options)

    async def in_a_task() -> None:
        async with stile.AsyncClient(good, **PATIENT) as locks, locks.lock("door"):
            assert server.is_held("door")

    caplog.set_level("DEBUG")
    start = f"stiles://{SECRET}@{server.addresses}"
    good, wrong_ca = f"{start}?ca={files.ca}", f"{start}?ca={OTHER_CA}"
    wrong_secret = good.replace(SECRET, SECRET + "x")
    own_ca = ssl.create_default_context(cafile=files.folder / "ca.pem")
    asyncio.run(in_a_task())
    for make in (stile.Client, from_variable):
        lock_once(make(good, **PATIENT))
        lock_once(make(good, tls=False, plaintext=True, **PATIENT))
        lock_once(make(good, tls=True, **PATIENT))
        lock_once(make(f"{wrong_ca},{files.ca}", **PATIENT))
        lock_once(make(f"{good},{OTHER_CA}", **PATIENT))
        lock_once(make(wrong_ca, tls=own_ca, **PATIENT))
        lock_once(make(wrong_secret, secret=SECRET, **PATIENT))
        assert "certificate verify failed" in failure_of(make(wrong_ca, **PATIENT))
        assert "certificate verify failed" in failure_of(make(start, **PATIENT))
        assert "the secret is missing or wrong" in failure_of(make(wrong_secret, **PATIENT))
    assert "No such file" in failure_of(stile.Client(good, secret=Path(start)))
    assert SECRET not in caplog.text


def test_a_client_certificate_keeps_the_cas(files: SecureNode, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = files.folder / "client@1"  # as in the credentials of a template unit of systemd
    folder.mkdir()
    cert, key = certificate(folder)
    with Server(flags=[*files.flags, f"--tls-client-ca={cert}"]) as server:
        monkeypatch.setenv("STILE_TLS_CERT", str(cert))
        monkeypatch.setenv("STILE_TLS_KEY", str(key))
        lock_once(stile.Client.from_env(addresses=f"stiles://{SECRET}@{server.addresses}?ca={files.ca}", **PATIENT))


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_new_connections_read_the_file_again(
    files: SecureNode, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    def has_lifeline() -> bool:
        sockets = locks._drive()._lifeline_sockets
        return sockets is not None and any(link.armed for link in list(sockets.open))

    file = files.folder / "url"
    file.write_text(f"stiles://{SECRET}@{server.addresses}?ca={files.ca}\n")
    monkeypatch.setenv("STILE_URL_FILE", str(file))
    with stile.Client.from_env(retry_for=60, free_after_exit=0, **PATIENT) as locks:
        with locks.lock("door"):
            until(has_lifeline)
        files.replace("another")
        file.write_text(f"stiles://another@127.0.0.1:1?ca={files.ca}\n")  # the client keeps the first addresses
        server.restart()
        with locks.lock("gate"):
            until(has_lifeline)
        child = os.fork()
        if child == 0:
            try:
                lock_once(locks)
                os._exit(0)
            finally:
                os._exit(1)
        assert os.waitpid(child, 0)[1] == 0


@pytest.mark.parametrize(
    ("content", "reason"),
    [(f"stile://{SECRET}@lock1", "scheme has changed"), (SECRET, "must begin with")],
    ids=range(2),
)
def test_a_file_that_has_become_invalid_fails_the_connection(
    content: str, reason: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "url"
    file.write_text(f"stiles://{SECRET}@127.0.0.1:1")
    monkeypatch.setenv("STILE_URL_FILE", str(file))
    with monkeypatch.context() as patch:
        patch.setattr(BaseClient, "_drive", lambda self: None)  # the first call connects
        locks = stile.Client.from_env()
    file.write_text(content)
    message = failure_of(locks)
    assert "STILE_URL_FILE: " in message
    assert reason in message
