import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:tls'
import { federatedRoots, federationOf, inTrustDomain, parseTrustDomain } from 'leastwise/identity'
import { svidOf } from 'leastwise/identity/node'

const ours = parseTrustDomain('partner.example')
const theirs = parseTrustDomain('prod.example')

// A decider records the trusted domains. Store its events, for example as a state of your manager.
const { initial, decide, evolve } = federationOf(ours)
const document = readFileSync('bundle.json', 'utf8')
const events = decide(initial, { type: 'federate', trustDomain: theirs, document, now: Date.now() })
const domains = federatedRoots({ trustDomain: ours, roots: [] }, events.reduce(evolve, initial))

// An SVID has no host name, so svidOf replaces that check.
const ca = domains.rootsOf(theirs).map(({ pem }) => pem)
const socket = connect({
  host: '127.0.0.1',
  port: 4242,
  ALPNProtocols: ['h2'],
  ca,
  checkServerIdentity: () => undefined,
})
await once(socket, 'secureConnect')
try {
  const peer = svidOf(socket, { domains, now: Date.now() })
  inTrustDomain(theirs)(peer) // throws for any other peer; allowSpiffeIds and underSpiffePath are stricter
  console.log(peer.spiffeId)
} finally {
  socket.destroy()
}
