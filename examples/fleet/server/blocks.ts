// Opens Leastwise: the CA, the join tokens and the secrets, which all replicas share, and this replica's identity.
import { EventEmitter } from 'node:events'
import type { BlockEvent, OpenCa, OpenIdentity, Store } from 'leastwise/identity/node'
import { memoryStore, openCa, openIdentity } from 'leastwise/identity/node'
import { type OpenSecrets, openSecrets } from 'leastwise/secrets/node'
import { type JoinTokens, openJoinTokens } from 'leastwise/tokens/node'
import type { Logger } from 'pino'
import type { Database } from './database.ts'
import type { Settings } from './settings.ts'

interface Blocks {
  readonly ca: OpenCa
  readonly tokens: JoinTokens
  readonly secrets: OpenSecrets
  readonly identity: OpenIdentity
  readonly events: EventEmitter<{ event: [BlockEvent] }>
  readonly close: () => Promise<void>
}

/** What the parts of the application work with. */
export interface Fleet extends Blocks {
  readonly database: Database
  readonly log: Logger
}

export async function openBlocks(
  storage: { readonly store: Store } | { readonly directory: string },
  { unlockKey, clusterId }: Settings,
  log: Logger,
): Promise<Blocks> {
  const events: Blocks['events'] = new EventEmitter()
  function onEvent(event: BlockEvent): void {
    log.info(event, event.event) // No event contains a secret's value or a token.
    events.emit('event', event)
  }

  const shared = { ...storage, unlockKey, onEvent }
  const ca = await openCa({ ...shared, clusterId })
  const tokens = await openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle })
  const secrets = await openSecrets({ ...shared, ca })
  // A replica has no disk, and its key must not be in the shared store. So each start is a new node.
  const identity = await openIdentity({ store: memoryStore(), ca, onEvent })

  async function close(): Promise<void> {
    await identity.close()
    // Otherwise the next root rotation would wait for this node until its certificate expires.
    await ca.evict(identity.nodeId)
    for (const block of [secrets, tokens, ca]) await block.close()
  }

  return { ca, tokens, secrets, identity, events, close }
}
