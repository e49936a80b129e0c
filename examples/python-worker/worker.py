"""Usage: LEASTWISE_TOKEN=TOKEN python3 worker.py STATE_DIRECTORY TMPFS_DIRECTORY https://HOST:PORT..."""
import base64
import hashlib
import http.client
import json
import os
import random
import re
import shutil
import signal
import socket
import ssl
import sys
import time
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from cryptography import x509

from formats import Certificate, certificates, create_csr, der, key_link, load_key, new_key, require, verify_list

Json = dict[str, Any]


class Refused(Exception):
    """A verified server has answered 403 with this code."""


def write(path: Path, data: bytes, temporary: Path) -> bool:
    """Replaces a file in one step, so that no reader sees half of it, even after a crash."""
    if path.exists() and path.read_bytes() == data:
        return False
    path.parent.mkdir(parents=True, exist_ok=True)
    with open(temporary, "wb") as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())
    temporary.replace(path)
    directory = os.open(path.parent, os.O_RDONLY)
    os.fsync(directory)
    os.close(directory)
    return True


class Worker:
    def __init__(self, directory: Path, tmpfs: Path, urls: list[str]) -> None:
        self.file, self.tmpfs, self.urls = directory / "state.json", tmpfs, urls
        self.tag, self.is_current, self.applied, self.confirmed_at = "", False, False, 0.0
        self.senders: set[str] = set()
        self.secrets: dict[str, Json] = {}
        self.sent_versions: dict[str, int] = {}
        self.foreign_urls: set[str] = set()
        self.files: dict[Path, bytes] = {}
        self.state: Json = {"chain": "", "next_key": "", "evicted": {}, "sequence": 0, "valid_until": 0}
        self.save(**(json.loads(self.file.read_text()) if self.file.exists() else {}))

    def save(self, **changes: Any) -> None:
        state, temporary = self.state | changes, self.file.with_suffix(".new")
        write(self.file, json.dumps(state).encode(), temporary)
        if changes.get("chain"):  # The module ssl reads a key only from a file.
            write(self.file.with_name("tls.pem"), (state["chain"] + state["key"]).encode(), temporary)
        self.state = state

    @property
    def leaf(self) -> Certificate:
        return certificates(self.state["chain"])[0]

    def check_server(self) -> None:
        require(self.server.role == "swarm-manager", "the server is no manager")
        require(not self.state["chain"] or self.server.cluster == self.leaf.cluster, "the server is of another cluster")
        require(not self.state["evicted"].keys() & {self.server.node, self.server.serial}, "the server is evicted")

    def post(self, route: str, body: Json, as_member: bool = True) -> Json:
        url, context = urlsplit(self.urls[0]), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if route == "trust":
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        else:  # Since Python 3.13, create_default_context would refuse an imported root without a key usage.
            context.load_verify_locations(cadata=self.state["roots"])
        if as_member:
            context.load_cert_chain(self.file.with_name("tls.pem"))
        with closing(http.client.HTTPConnection(url.netloc)) as connection, ExitStack() as cleanup:
            signal.alarm(60)  # The timeout of a socket begins again with each byte.
            cleanup.callback(signal.alarm, 0)
            plain = socket.create_connection((url.hostname, url.port or 443), timeout=30)
            connection.sock = context.wrap_socket(plain, server_hostname="swarm-manager")
            if route != "trust":
                self.server = Certificate(ssl.DER_cert_to_PEM_cert(connection.sock.getpeercert(True)))
                self.check_server()
            connection.request("POST", f"/.leastwise/v1/{route}", json.dumps(body))
            response = connection.getresponse()
            content = response.read(65536 if route == "trust" else 256 * 2**20)
        if response.status == 403 and route != "trust":
            code = json.loads(content)["code"]
            require(re.fullmatch(r"[A-Z0-9_]{1,64}", code), "the server has refused without a valid code")
            if code in ("PEER_EVICTED", "NODE_EVICTED") and self.state["chain"]:
                self.stop_evicted()
            raise Refused(code)
        require(response.status == 200, f"the server has answered {response.status}")
        return json.loads(content)

    def stop_evicted(self) -> None:
        print("evicted")
        sys.exit(3)

    def join(self, token: str) -> None:
        if not re.fullmatch(r"SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}", token):
            sys.exit("The first start needs a join token in LEASTWISE_TOKEN.")
        root = self.post("trust", {}, as_member=False)["trustBundle"]
        digest = int(hashlib.sha256(root.encode()).hexdigest(), 16)
        if digest != int(token.split("-")[2], 36):
            self.foreign_urls.add(self.urls[0])
            require(self.foreign_urls == set(self.urls), "the root does not match the token")  # Try the next server.
            sys.exit("CA_DIGEST_MISMATCH: no server has the root of this token; check the URL, or get a new token.")
        key = self.state["next_key"] or new_key()
        self.save(roots=root, next_key=key, csr=self.state.get("csr") or create_csr(key))  # A retry needs this text.
        self.accept_chain(self.post("join", {"csr": self.state["csr"], "token": token}, as_member=False)["certificate"])
        print("joined as", self.leaf.node)

    def accept_chain(self, text: str) -> None:
        chain, key, now = certificates(text), self.state["next_key"], time.time()
        leaf, former = chain[0], self.leaf if self.state["chain"] else chain[0]
        require(der(leaf.key) == der(load_key(key).public_key()), "the certificate has another key")
        require(re.fullmatch(r"[0-9a-z]{25}", leaf.node), "the certificate has no node id")
        require((leaf.cluster, leaf.node) == (former.cluster, former.node), "the certificate has another id")
        require(all(issuer.issued(each) for each, issuer in zip(chain, chain[1:])), "the chain is broken")
        roots = certificates(self.state["roots"])
        require(any(root.issued(each) for root in roots for each in chain), "the chain has another root")
        start = leaf.start if now < (leaf.start + leaf.end) / 2 else now  # A clock that is ahead must cause no loop.
        renew_at = start + random.uniform(0.5, 0.8) * (leaf.end - start)
        self.save(chain=text, key=key, next_key="", csr="", renew_at=renew_at)

    def renew_if_due(self) -> None:
        leaf, roots, now = self.leaf, certificates(self.state["roots"]), time.time()
        has_old_root = len(roots) == 2 and not roots[1].issued(leaf)
        if now >= self.state["renew_at"] or has_old_root or leaf.serial in self.state["evicted"]:
            key, name = self.state["next_key"] or new_key(), ""
            self.save(next_key=key)  # The CA may certify it although the response is lost.
            if now >= leaf.end:
                name = f"returns {leaf.node} {int(now * 1000)} {key_link(leaf, self.state['key'], key)};"
            self.accept_chain(self.post("renew", {"csr": create_csr(key, name)}, as_member=not name)["certificate"])
            self.confirmed_at = 0
            print("renewed after the expiry" if name else "renewed")
        if len(roots) == 2 and now >= self.confirmed_at + 3600:
            name = "uses " + roots[1].extension(x509.SubjectKeyIdentifier).digest.hex()
            self.post("renew", {"csr": create_csr(self.state["key"], name)})
            self.confirmed_at = now
            print("confirmed the new root")

    def missed_roots(self, roots: list[Certificate]) -> list[Certificate]:
        """Returns the cross-signed copies between the leaf and the nearest trusted root."""
        chain = certificates(self.state["chain"])
        top = next((at for at, each in enumerate(chain) if any(root.issued(each) for root in roots)), 0)
        return chain[1 : top + 1]

    def accept_list(self, text: str) -> None:
        state, roots, now = self.state, certificates(self.state["roots"]), time.time()
        signers = roots + self.missed_roots(roots)
        sequence, valid_until, evicted, announced = verify_list(text, self.leaf.cluster, signers, now)
        require(sequence >= state["sequence"] or valid_until > state["valid_until"], "the list is outdated")
        evicted |= {name: until for name, until in state["evicted"].items() if until > max(now, evicted.get(name, 0))}
        if self.leaf.node in evicted:
            self.stop_evicted()
        state.update(evicted=evicted, sequence=sequence, valid_until=max(valid_until, state["valid_until"]))
        try:
            self.save()
            self.follow_roots(roots, announced, now)
        except OSError as error:  # On a full disk, the evictions still count, and secrets must still arrive.
            print(f"{self.file}: {error}", file=sys.stderr)

    def follow_roots(self, roots: list[Certificate], announced: list[Certificate], now: float) -> None:
        if announced and der(announced[0].key) in (der(copy.key) for copy in self.missed_roots(roots)):
            self.save(roots=announced[0].pem)
            print("took the root of a missed rotation")
        if len(announced) == 3:
            old, new, cross = announced
            is_root = new.issued(new) and new.extension(x509.BasicConstraints).ca
            is_copy = (cross.x509.subject, der(cross.key)) == (new.x509.subject, der(new.key))
            is_signed = old.pem in self.state["roots"] and old.issued(cross) and cross.start <= now <= cross.end
            if is_root and is_copy and is_signed:
                self.save(roots=old.pem + new.pem)
        elif len(roots) == 2 and [root.pem for root in announced] == [roots[1].pem] and roots[1].issued(self.leaf):
            self.save(roots=roots[1].pem)
            print("dropped the old root")

    def accept_set(self, items: list[Json]) -> None:
        """Gives each value the path TMPFS/NODE/TASK/FILE, and removes all other files of this node."""
        sent = {item["secret"]["id"]: item["secret"] for item in items if item["kind"] == "secret"}
        versions = {secret_id: secret.get("valueVersion", 1) for secret_id, secret in sent.items()}
        require(all(isinstance(version, int) for version in versions.values()), "a version is no whole number")
        secrets = dict(sent)
        for secret_id in sent.keys() & self.secrets.keys():
            # A restored server sends an older value. Its next change counts, even with a lower version than ours.
            if versions[secret_id] <= self.sent_versions[secret_id]:
                both = sent[secret_id], self.secrets[secret_id]
                secrets[secret_id] = max(both, key=lambda secret: secret.get("valueVersion", 1))
        top, files = self.tmpfs / self.leaf.node, {}
        for task in (item["task"] for item in items if item["kind"] == "task"):
            require(re.fullmatch(r"[a-zA-Z0-9][a-zA-Z0-9._-]{0,127}", task["taskId"]), "a task has an unsafe id")
            for reference in task["references"]:
                name, value = reference["target"], secrets[reference["secretId"]]["value"]
                require(re.fullmatch(r'(?!\.\.?$)[^/,"\x00-\x1f\x7f]+', name), "a file has an unsafe name")
                files[top / task["taskId"] / name] = base64.b64decode(value + "=" * (-len(value) % 4))
        for path in set(top.glob("*/*")) - files.keys():
            path.unlink()
        for path in set(top.glob("[!.]*")) - {file.parent for file in files}:
            path.rmdir()
        self.secrets, self.sent_versions, self.files, self.is_current = secrets, versions, files, secrets == sent

    def write_files(self) -> None:
        """Also restores files that another program has removed. A file without room does not block the others."""
        self.applied, temporary = self.is_current, self.tmpfs / self.leaf.node / ".new"
        for path, value in self.files.items():
            try:
                if write(path, value, temporary):
                    print("wrote", path)
            except OSError as error:
                self.applied = False
                print(f"{path}: {error}", file=sys.stderr)
                temporary.unlink(missing_ok=True)

    def poll(self) -> None:
        response = self.post("secrets", {"after": self.tag, "applied": self.applied})
        require(response["nodeId"] == self.leaf.node, "the response is for another node")
        try:
            self.accept_list(response["evictions"])
        except Exception as error:  # The set still counts, or a released task would keep its values.
            print(f"{self.urls[0]}: {error}", file=sys.stderr)
        self.senders |= {self.server.node, self.server.serial}
        if evicted := self.senders & self.state["evicted"].keys():  # It may have sent forged tasks with the true tag.
            self.tag, self.senders = "", self.senders - evicted
        self.check_server()  # The list may evict its own sender.
        if response["tag"] is None:  # A restored CA lacks this node.
            self.save(renew_at=0)
        elif "set" in response:
            self.accept_set([change["item"] for change in json.loads(response["set"])["changes"]])
        self.write_files()
        if response["tag"] in (None, self.tag):
            time.sleep(1)
        if not evicted:
            self.tag = str(response["tag"] or self.tag)[:64]
        require(time.time() < self.state["valid_until"], "the server sends no current list")

    def run(self, token: str) -> None:
        pause = 1
        while True:
            try:
                if not self.state["chain"]:
                    self.join(token)
                try:
                    self.renew_if_due()
                except Exception as error:  # While the certificate is valid, secrets and lists must still arrive.
                    require(time.time() < self.leaf.end, f"the certificate has expired: {error}")
                    print(f"{self.urls[0]}: no renewal: {error}", file=sys.stderr)
                self.poll()
                pause = 1
            except Exception as error:  # Only its eviction stops a worker that has joined.
                if isinstance(error, Refused) and not self.state["chain"] and str(error) != "ROUTE_UNKNOWN":
                    sys.exit(f"The server has refused the join: {error}")
                print(f"{self.urls[0]}: {error}", file=sys.stderr)
                self.urls.append(self.urls.pop(0))
                time.sleep(random.uniform(pause / 2, pause))
                pause = min(2 * pause, 5)


if __name__ == "__main__":
    if len(sys.argv) < 4 or not all(re.match(r"https://[^/:]", url) for url in sys.argv[3:]):
        sys.exit(__doc__)
    os.umask(0o077)
    sys.stdout.reconfigure(line_buffering=True)
    for stop in (signal.SIGINT, signal.SIGTERM):
        signal.signal(stop, lambda *_: sys.exit(0))
    signal.signal(signal.SIGALRM, lambda *_: require(False, "the request has not ended in a minute"))
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # nohup ignores it.
        signal.signal(signal.SIGHUP, lambda *_: sys.exit(0))
    worker = Worker(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:])
    try:
        worker.run(os.environ.pop("LEASTWISE_TOKEN", "").strip())
    finally:
        if worker.state["chain"]:
            shutil.rmtree(worker.tmpfs / worker.leaf.node, ignore_errors=True)
