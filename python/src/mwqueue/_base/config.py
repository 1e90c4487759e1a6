"""Discovery of the API's URL and token."""

from __future__ import annotations

import hashlib
import json
import logging
import os
import time
from dataclasses import dataclass, field, replace
from pathlib import Path

from .errors import ConfigError

_NO_QUEUE = 'no queue found: start "mw dev" or "mw master", run "mw login URL", or set MW_URL and MW_TOKEN'
_LOGIN_POLL = 0.2


@dataclass(frozen=True)
class Login:
    """The settings for the HTTP API, as in the file that `mw login` writes."""

    url: str
    token: str = field(repr=False)
    ca: str = field(default="", repr=False)
    attempt_ca: str = field(default="", repr=False)  # trusted in addition
    pin: str = field(default="", repr=False)  # a local master's certificate, with which its http URL accepts TLS


def attempt_login() -> Login | None:
    """Return the credential of the enclosing command, unless the command or its account selects another address."""
    env = os.environ
    if not (token := env.get("MW_ATTEMPT_TOKEN")):
        return None
    settings = "".join(env.get(name, "") + "\n" for name in ("MW_URL", "MW_TOKEN", "MW_SERVERS", "MW_ACCESS"))
    if env.get("MW_ATTEMPT_SETTINGS") != hashlib.sha256(os.fsencode(settings)).hexdigest()[:16]:
        return None
    url = env.get("MW_ATTEMPT_URL", "")
    stored = None if env.get("MW_URL") else _stored_login("")
    if stored and {master.strip(" /") for master in stored.url.split(",")}.isdisjoint(url.split(",")):
        return None
    return Login(url, token, attempt_ca=env.get("MW_ATTEMPT_CA", ""), pin=env.get("MW_ATTEMPT_PIN", ""))


def find_login(
    url: str | None = None, token: str | None = None, ca_file: str | None = None, fallback_token: str = ""
) -> Login:
    """Complete the arguments from the environment, `mw login` and a local queue, in that order."""
    url = url or os.environ.get("MW_URL", "")
    token = (token or os.environ.get("MW_TOKEN", "")).strip()
    login = _stored_login(url) or (_inherited_login(url) if fallback_token else None) or Login(url, "")
    if not login.url:
        raise ConfigError(_NO_QUEUE)
    pin = "" if url and token else login.pin  # The stored login may describe an earlier master.
    login = replace(login, token=token or login.token or fallback_token, pin=pin)
    if not login.token:
        raise ConfigError(f'there is no token for {login.url}: run "mw login {login.url}", or set MW_TOKEN')
    if not (login.token.isascii() and login.token.isprintable()):
        raise ConfigError("the token contains invalid characters")
    if ca_file := ca_file or os.environ.get("MW_TLS_CA"):
        try:
            login = replace(login, ca=Path(ca_file).read_text())
        except (OSError, ValueError) as error:
            raise ConfigError(f"cannot read the CA certificate: {error}") from None
    return login


def share_with_tasks(login: Login) -> None:
    """Pass a worker's address and pin to its tasks, because a stopped master has removed the local login."""
    os.environ.update(MW_ATTEMPT_URL=login.url, MW_ATTEMPT_PIN=login.pin)


def _inherited_login(url: str) -> Login | None:
    login = Login(os.environ.get("MW_ATTEMPT_URL", ""), "", pin=os.environ.get("MW_ATTEMPT_PIN", ""))
    return login if login.pin and url.rstrip("/") in ("", login.url.rstrip("/")) else None


def await_queue(log: logging.Logger) -> None:
    """Block until the environment, `mw login` or a local queue provides an address."""
    is_logged = False
    while not os.environ.get("MW_URL") and not _stored_login(""):
        if not is_logged:
            log.warning("%s; waiting", _NO_QUEUE)
            is_logged = True
        time.sleep(_LOGIN_POLL)


def is_default_url(url: str) -> bool:
    """Report whether a URL is the one that `find_login` selects without arguments, as it does for a worker."""
    try:
        return url.rstrip("/") == find_login(None, None, None, fallback_token="unused").url.rstrip("/")
    except ConfigError:
        return False


def _stored_login(url: str) -> Login | None:
    home = Path(os.path.expanduser("~"))
    config = Path(os.environ.get("XDG_CONFIG_HOME") or home / ".config") / "mw"
    state = os.environ.get("MW_DATA") or Path(os.environ.get("XDG_STATE_HOME") or home / ".local/state") / "mw"
    for path in config / "login.json", Path(state) / "dev-login.json":
        try:
            stored = json.loads(path.read_text(encoding="utf-8-sig"))
            ca, pin = str(stored.get("ca", "")), str(stored.get("pin", ""))
            login = Login(str(stored["url"]), str(stored["token"]), ca, pin=pin)
        except (FileNotFoundError, NotADirectoryError, PermissionError):
            continue
        except (OSError, ValueError, KeyError, TypeError) as error:
            raise ConfigError(f'cannot read {path}: {error!r}; run "mw login" again, or delete the file') from None
        # A stored token is sent only to the address for which it was stored.
        if not url or url.rstrip("/") == login.url.rstrip("/"):
            return login
    return None
