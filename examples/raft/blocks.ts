// Opens the CA, the join tokens and the secrets on the replicated log. They run as they would on a database.

import { type BlockEvent, openCa, openIdentity } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { openJoinTokens } from 'leastwise/tokens/node'
import { waitForMajority } from './calls.ts'
import type { Raft } from './raft.ts'
import { storeOf } from './store.ts'

interface BlocksOptions {
  raft: Raft
  clusterId: string
  /** The place and the key of the identity that serves the workers. */
  directory: string
  unlockKey: string | string[]
  onEvent: (event: BlockEvent) => void
}

export type Blocks = Awaited<ReturnType<typeof openBlocks>>

/** Resolves when a majority of the members runs. */
export async function openBlocks({ raft, clusterId, directory, unlockKey, onEvent }: BlocksOptions) {
  const { stateKey, lifetimeMs } = await waitForMajority(raft.latestState)
  const shared = { store: storeOf(raft), unlockKey: stateKey, onEvent }

  const ca = await waitForMajority(() => openCa({ ...shared, clusterId, lifetimeMs }))
  const tokens = await waitForMajority(() => openJoinTokens({ ...shared, trustBundle: () => ca.trustBundle }))
  const secrets = await waitForMajority(() => openSecrets({ ...shared, ca }))
  // `serveHttps` serves workers only with an identity that was opened with `ca`. So each member has this second node.
  const identity = await waitForMajority(() => openIdentity({ directory, unlockKey, ca, onEvent }))

  /** The CA closes last, because the other blocks use it. */
  async function close(): Promise<void> {
    for (const block of [identity, secrets, tokens, ca]) await block.close()
  }

  return { ca, tokens, secrets, identity, close }
}
