// `openSecrets` checks its options, opens the encrypted state, and connects the parts in `secrets/`, which have the
// rules. `put` and `grant` are in `change-secrets.ts`, and `serve-assignments.ts` answers the workers.
//
// The block needs a CA, because only the CA knows whether a node is evicted, and which zone it has.

import {
  BOOLEAN,
  checkArgument,
  checkAwaited,
  FUNCTION,
  OBJECT,
  optional,
  type Rules,
  readOptions,
  UNLOCK_KEYS,
} from '@leastwise/base'
import { emitWarning } from '@leastwise/base/node/warning.ts'
import { SECRETS_LINK } from '@leastwise/protocol/links/block-links.ts'
import { partsOf } from '@leastwise/secrets/catalogue/catalogue-state.ts'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { BLOCK_OPTIONS, openBlock } from '@leastwise/storage/block/open-block.ts'
import { openBlockState } from '@leastwise/storage/state/block-state.ts'
import { orderCalls } from './secrets/methods/call-order.ts'
import { changeSecrets } from './secrets/methods/change-secrets.ts'
import { listStored } from './secrets/methods/list-stored.ts'
import { readSecret } from './secrets/methods/read-secret.ts'
import { serveAssignments } from './secrets/polls/serve-assignments.ts'
import { type CaMemory, memoryOf } from './secrets/state/ca-memory.ts'
import { eraseFormerValues } from './secrets/state/erase-former-values.ts'
import { releaseOrphans } from './secrets/state/release-orphans.ts'
import { snapshotOfSecrets } from './secrets/state/secrets-snapshot.ts'
import { evolveSecrets, INITIAL_SECRETS, type SecretsState } from './secrets/state/secrets-state.ts'
import type { OpenSecrets, SecretsCa, SecretsOptions } from './secrets/state/secrets-types.ts'

const OPTIONS: Rules<SecretsOptions> = /* @__PURE__ */ (() => ({
  ...BLOCK_OPTIONS,
  unlockKey: UNLOCK_KEYS,
  ca: OBJECT,
  deferErasure: optional(BOOLEAN),
}))()

const damaged = (): Error =>
  new SecretsError('STATE_FILE_DAMAGED', 'the secrets in the store are damaged or incomplete; restore a backup')

function requireCaMethods(ca: SecretsCa): void {
  if (typeof ca.node !== 'function') checkAwaited('openSecrets: ca', ca)
  for (const method of ['node', 'evictions'] as const)
    checkArgument('openSecrets', `ca.${method}`, ca[method], FUNCTION)
}

/** The state names no cluster, so only its grants can show that it belongs to another CA. */
function warnOfForeignState({ catalogue }: SecretsState, memory: CaMemory, place: string): void {
  const nodeIds = Array.from(partsOf(catalogue).tasksByNode.entries(), ([nodeId]) => nodeId)
  const isStranger = (nodeId: string): boolean => memory.node(nodeId) === null && memory.isEvicted(nodeId) === false
  if (nodeIds.length > 0 && nodeIds.every(isStranger))
    emitWarning(
      `the CA knows no node that has a grant in ${place}; check that the CA and the secrets belong to the same cluster`,
      { code: 'LEASTWISE_GRANTS_UNKNOWN' },
    )
}

/**
 * Opens the encrypted secrets of a server, in a directory or a store. The first call creates an empty state.
 *
 * Store a secret with `put`, and give it to one task on one worker with `grant`. To deliver the tasks, pass the result
 * to `identity.serveHttps`, and call `receiveSecrets` on each worker. A worker gets only the secrets of its own tasks.
 *
 * @throws SecretsError `ALREADY_RUNNING`, `KEY_FILE_WRONG_KEY`, `STATE_FILE_DAMAGED`, `STATE_MOVED`, `STORE_FAILED`,
 * `DISK_FULL`.
 * @throws TypeError without `ca` or `unlockKey`, for a copy such as `{ ...ca }`, and for an option that does not exist or
 * has a wrong type.
 *
 * @example
 * ```ts
 * import { once } from 'node:events'
 * import { openCa, openIdentity } from 'leastwise/identity/node'
 * import { openSecrets } from 'leastwise/secrets/node'
 * import { generateUnlockKey, openJoinTokens } from 'leastwise/tokens/node'
 *
 * const unlockKey = generateUnlockKey() // Store it safely: the secrets do not open without it.
 * await using ca = await openCa({ directory: 'ca', unlockKey })
 * await using secrets = await openSecrets({ directory: 'secrets', unlockKey, ca })
 * await using tokens = await openJoinTokens({ directory: 'tokens', unlockKey, trustBundle: () => ca.trustBundle })
 * await using identity = await openIdentity({ directory: 'identity', unlockKey, ca })
 * const server = identity.serveHttps({ tokens, secrets }).listen(0, '127.0.0.1')
 * await once(server, 'listening')
 *
 * await secrets.put('card', '4242', { zones: ['pay'] }) // only for nodes of the zone pay
 * assert.deepEqual((await secrets.list())[0]?.zones, ['pay'])
 * server.close()
 * ```
 */
export async function openSecrets(options: SecretsOptions): Promise<OpenSecrets> {
  const settings = readOptions('openSecrets', options, OPTIONS)
  const { ca, deferErasure = false } = settings
  requireCaMethods(ca)
  const memory = memoryOf(ca)
  return await openBlock('secrets', settings, SecretsError, async (block) => {
    const stored = await openBlockState(block, {
      initial: INITIAL_SECRETS,
      evolve: evolveSecrets,
      snapshot: snapshotOfSecrets,
      afterSnapshot: (state) => ({ ...state, formerValuesSince: null }),
      create: () => {
        if (memory.hadWorkers)
          emitWarning(
            `the CA has workers, but ${block.place} has no state of the secrets, so they begin empty and each granted task stops; if there were secrets, restore them from a backup`,
            { code: 'LEASTWISE_STATE_MISSING' },
          )
        return []
      },
      refuseParts: damaged,
    })
    warnOfForeignState(stored.state(), memory, block.place)
    // `eraseFormerValues` and `releaseOrphans` also start background work. The first removes replaced values from the
    // storage, and the second releases the tasks of evicted nodes. `eraseNow` is the last erasure, at `close`.
    const calls = orderCalls(block, stored)
    const eraseNow = await eraseFormerValues(stored, block.clock.now())
    const parts = { ca, memory, stored, clock: block.clock, emit: block.emit, closing: block.closing }
    const { assignments, link } = serveAssignments(parts)
    const secrets = {
      ...changeSecrets({ ...parts, calls, checkOpen: block.checkOpen, deferErasure, hasStore: block.store !== null }),
      ...listStored(parts, calls, releaseOrphans(parts)),
      read: readSecret(parts, calls.sync),
      assignments,
      ...block.methods(stored.rewrap, async () => {
        // A change that has begun is stored first.
        await block.settled()
        await eraseNow()
      }),
    }
    // The link is not enumerable, so `{ ...secrets, assignments }` lacks it. Otherwise `serveHttps` would use the link,
    // and skip the checks in the application's own `assignments`.
    return Object.defineProperty(secrets, SECRETS_LINK, { value: link })
  })
}
