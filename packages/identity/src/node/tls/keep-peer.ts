// An open connection is checked again at each eviction. A host that changes its peer object must not hide it from that
// check.

const PROVEN = ['clusterId', 'nodeId', 'role', 'zone', 'spiffeId', 'serial', 'fingerprint', 'notBefore', 'notAfter']

/**
 * Remembers what a peer's certificate has proven, for later checks. The function returns the host's own object, which
 * may be the key of a `WeakMap`. Once the host has changed a proven field, it returns a copy with the proven values.
 * A value that does not describe a certificate is always returned as it is.
 */
export function keepPeer<Peer>(peer: Peer): () => Peer {
  const fields = Object(peer) as Readonly<Record<string, unknown>>
  if (!('serial' in fields)) return () => peer
  const provenValues = PROVEN.map((name) => fields[name])
  return () => {
    let provenPeer = peer
    for (const [index, name] of PROVEN.entries())
      if (fields[name] !== provenValues[index]) provenPeer = { ...provenPeer, [name]: provenValues[index] }
    // A host may demote its peer in place.
    return provenPeer !== peer && fields['role'] === 'worker' ? { ...provenPeer, role: 'worker' } : provenPeer
  }
}
