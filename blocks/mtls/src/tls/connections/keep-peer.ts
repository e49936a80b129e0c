// The peer of an open connection is checked again at each eviction. The application has the peer object too, and a
// change of that object must not let the peer escape the check.

const PROVEN = ['clusterId', 'nodeId', 'role', 'zone', 'spiffeId', 'serial', 'fingerprint', 'notBefore', 'notAfter']

/**
 * Remembers what a peer's certificate has proven, for later checks. The function returns the application's own object,
 * which may be the key of a `WeakMap`. Once the application has changed a proven field, it returns a copy with the
 * proven values. A value that does not describe a certificate is always returned as it is.
 */
export function keepPeer<Peer>(peer: Peer): () => Peer {
  const fields = Object(peer) as Readonly<Record<string, unknown>>
  if (!('serial' in fields)) return () => peer
  const provenValues = PROVEN.map((name) => fields[name])
  return () => {
    let provenPeer = peer
    for (const [index, name] of PROVEN.entries())
      if (fields[name] !== provenValues[index]) provenPeer = { ...provenPeer, [name]: provenValues[index] }
    // One change is kept: the application may lower the role to `worker`, because that only takes rights away.
    return provenPeer !== peer && fields['role'] === 'worker' ? { ...provenPeer, role: 'worker' } : provenPeer
  }
}
