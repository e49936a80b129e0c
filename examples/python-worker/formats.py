"""The certificates, requests and eviction lists of the protocol. Nothing here uses the network or the disk."""
import base64
import io
import re
from datetime import timezone
from typing import Any, NamedTuple

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat
from cryptography.x509.name import _ASN1Type

LIST_LABEL = b"leastwise: evicted nodes and certificates of a cluster, form 1.\n"
LINK_LABEL = b"leastwise key link v1: this key names the next key of its node.\n"
SHA2 = [hashes.SHA256(), hashes.SHA384(), hashes.SHA512()]


def require(condition: object, message: str) -> None:
    if not condition:
        raise ValueError(message)


class Certificate:
    def __init__(self, pem: str) -> None:
        self.pem, self.x509 = pem, x509.load_pem_x509_certificate(pem.encode())
        self.key, self.serial = self.x509.public_key(), f"serial {self.x509.serial_number:x}"
        names = {name.rfc4514_attribute_name: str(name.value) for name in self.x509.subject}
        self.cluster, self.role, self.node = (names.get(name, "") for name in ("O", "OU", "CN"))
        suffix = "_utc" if hasattr(self.x509, "not_valid_after_utc") else ""  # since cryptography 42
        times = (getattr(self.x509, f"not_valid_{side}{suffix}") for side in ("before", "after"))
        self.start, self.end = (time.replace(tzinfo=timezone.utc).timestamp() for time in times)

    def extension(self, kind: Any) -> Any:
        return self.x509.extensions.get_extension_for_class(kind).value

    def signed(self, signature: bytes, data: bytes, digest: Any) -> bool:
        try:
            if isinstance(self.key, ec.EllipticCurvePublicKey):
                self.key.verify(signature, data, ec.ECDSA(digest))
            elif isinstance(self.key, rsa.RSAPublicKey):
                self.key.verify(signature, data, padding.PKCS1v15(), digest)
            else:
                self.key.verify(signature, data)
        except (InvalidSignature, TypeError, AttributeError):  # The last two: Ed25519 has signed, so no digest.
            return False
        return True

    def issued(self, other: "Certificate") -> bool:
        return self.signed(other.x509.signature, other.x509.tbs_certificate_bytes, other.x509.signature_hash_algorithm)


def certificates(text: str) -> list[Certificate]:
    pems = re.findall(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----\n", text)
    return [Certificate(pem) for pem in pems]


def new_key() -> str:
    key = ec.generate_private_key(ec.SECP256R1())
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


def load_key(pem: str) -> Any:
    return serialization.load_pem_private_key(pem.encode(), None)


def der(public_key: Any) -> bytes:
    return public_key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)


def create_csr(key: str, name: str = "") -> str:
    kind = _ASN1Type.PrintableString if name.startswith("uses ") else _ASN1Type.UTF8String
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, name, kind, _validate=False)] if name else [])
    request = x509.CertificateSigningRequestBuilder().subject_name(subject).sign(load_key(key), hashes.SHA256())
    return request.public_bytes(Encoding.PEM).decode()


def key_link(leaf: Certificate, key: str, next_key: str) -> str:
    def fields(*values: bytes) -> bytes:
        return b"".join(len(value).to_bytes(2, "big") + value for value in values)

    signed = LINK_LABEL + fields(leaf.cluster.encode(), leaf.node.encode(), der(load_key(next_key).public_key()))
    return base64.b64encode(fields(der(leaf.key), load_key(key).sign(signed, ec.ECDSA(hashes.SHA256())))).decode()


class EvictionList(NamedTuple):
    sequence: int
    valid_until: int
    evicted: dict[str, int]  # a node id or a Certificate.serial, and the end of its entry
    roots: list[Certificate]


def verify_list(text: str, cluster: str, roots: list[Certificate], now: float) -> EvictionList:
    """Reads a whole list that one of the roots has signed."""
    stream = io.BytesIO(base64.b64decode(text))

    def number(size: int) -> int:
        return int.from_bytes(stream.read(size), "big")

    require(stream.read(31) == b"LWEV\x01\x19" + cluster.encode(), "the list has another form or cluster")
    sequence, base, issued_at, valid_until = number(6), number(6), number(5), number(5)
    require(base == 0 and number(1) == 0, "the list is continued, or from an external CA")
    entries, digest = stream.read(number(4)), [*SHA2, None, *SHA2][number(1)]
    signed, signature = LIST_LABEL + stream.getvalue()[: stream.tell()], stream.read(number(2))
    is_signed = any(root.start <= now <= root.end and root.signed(signature, signed, digest) for root in roots)
    require(is_signed and not stream.read(), "no trusted root has signed the list")
    require(issued_at - 3600 <= now <= valid_until <= issued_at + 7 * 86400, "the list is not valid now")

    stream, evicted, pieces = io.BytesIO(entries), {}, []
    while stream.tell() < len(entries):
        kind = number(1)
        require(kind in (1, 2), "the list has an unknown entry")
        name = stream.read(25).decode() if kind == 1 else f"serial {number(number(1)):x}"
        key_id = stream.read(number(1)) if kind == 2 else b""
        _reason, _at, until = number(1), number(5), number(5)
        if until == 1:
            pieces.append(key_id)
        else:
            evicted[name] = until
    return EvictionList(sequence, valid_until, evicted, certificates(b"".join(pieces).decode()))
