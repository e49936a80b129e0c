import { generateKeyPair, randomBytes, type webcrypto } from 'node:crypto'
import { promisify } from 'node:util'
import { createNotifier } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { ClusterError, errorCodeOf, type Job, parseTaskIdentity, updateSettings } from '@leastwise/contract'
import type { TrustDomain } from '@leastwise/identity/certificate/names/spiffe-id.ts'
import { selfSignedRoot } from '@leastwise/identity/issuing/self-signed-root.ts'
import { createNodeKey, exportPrivateKey, systemVerifier } from '@leastwise/identity/node/signer.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { buildAuditCommand } from '../../state/parts/audit-trail.ts'
import { listGrantPeriods } from '../../state/parts/identity/identity-grants.ts'
import type { NewTaskKeySet, TaskKeyRing, TaskKeysCommand } from '../../state/parts/identity/task-keys.ts'
import { listIdentityUses } from '../../state/parts/tasks/task-list.ts'
import { requireJwtIssuer, requireTrustDomain } from './task-names.ts'

type TaskKeyDependencies = Pick<ManagerComponents, 'engine' | 'now' | 'store'>

const RETRY_PAUSE_MS = 1_000

// The cast is needed because the Node.js types do not allow these formats for the private and the public key.
const generateRsaPair = promisify(generateKeyPair) as unknown as (
  type: 'rsa',
  options: object,
) => Promise<{ readonly privateKey: Uint8Array; readonly publicKey: webcrypto.JsonWebKey }>

/** JWTs are signed with RSA, since some clouds refuse ES256. */
async function createTaskKeySet(trustDomain: TrustDomain, now: number): Promise<NewTaskKeySet> {
  const { privateKey, publicKey } = await generateRsaPair('rsa', {
    modulusLength: 2048,
    publicKeyEncoding: { format: 'jwk' },
    privateKeyEncoding: { format: 'der', type: 'pkcs8' },
  })
  const id = randomBytes(10).toString('hex')
  const signer = createNodeKey()
  const root = { now, trustDomain, commonName: `leastwise tasks ${id}`, random: systemRandom, verifier: systemVerifier }
  const jwtKey = Uint8Array.from(privateKey)
  privateKey.fill(0)
  return {
    id,
    jwtKey,
    jwk: { n: publicKey.n ?? '', e: publicKey.e ?? '' },
    caKey: exportPrivateKey(signer),
    caCertificate: (await selfSignedRoot(signer, root)).pem,
  }
}

const taskKeysWithdrawnError = (): ClusterError =>
  new ClusterError(
    'TASK_KEYS_WITHDRAWN',
    'no new keys for tasks are stored while a removed manager can still read the log; try again in a moment',
  )

/**
 * Stores new signing keys, unless `decide` returns null. No key is written while a removed manager could still read the
 * log.
 */
async function commitTaskKeys(
  { store, engine }: TaskKeyDependencies,
  decide: (state: ClusterState) => TaskKeysCommand | null,
): Promise<TaskKeyRing> {
  const { taskKeys } = await store.commit((state) => {
    const command = decide(state)
    if (command !== null && !engine.isPrivate(state.membership)) throw taskKeysWithdrawnError()
    return command === null ? [] : [{ part: 'taskKeys', command }]
  })
  const ring = taskKeys.ring ?? store.state().taskKeys.ring
  if (ring === null) throw taskKeysWithdrawnError()
  return ring
}

async function replaceTaskKeys(
  parts: TaskKeyDependencies,
  isWanted: (state: ClusterState) => boolean,
): Promise<TaskKeyRing> {
  const { store, engine, now } = parts
  const domain = requireTrustDomain(store.state())
  if (!engine.isPrivate(store.state().membership)) throw taskKeysWithdrawnError()
  const [current, next] = await Promise.all([createTaskKeySet(domain, now()), createTaskKeySet(domain, now())])
  return await commitTaskKeys(parts, (state) =>
    isWanted(state) ? { type: 'replace', current, next, now: now() } : null,
  )
}

/**
 * The key creation that is in progress, for each log. Many tasks that start at the same time share one key creation.
 */
const pendingKeyCreations = new WeakMap<TaskKeyDependencies['engine'], Promise<TaskKeyRing>>()

/**
 * Returns the keys that sign task identities, and creates the keys if they do not exist.
 *
 * @throws ClusterError `IDENTITY_NOT_CONFIGURED`, `TASK_KEYS_WITHDRAWN`
 */
export async function ensureTaskKeys(parts: TaskKeyDependencies): Promise<TaskKeyRing> {
  const { store, engine } = parts
  const { ring } = store.state().taskKeys
  if (ring !== null) return ring
  const creation =
    pendingKeyCreations.get(engine) ??
    replaceTaskKeys(parts, ({ taskKeys }) => taskKeys.ring === null).finally(() => pendingKeyCreations.delete(engine))
  pendingKeyCreations.set(engine, creation)
  return await creation
}

/**
 * Creates the first signing keys if the task or service requests an identity. Withdrawn keys are replaced by a
 * background job.
 */
export async function prepareTaskKeys(
  parts: TaskKeyDependencies,
  work: { readonly identity?: unknown },
): Promise<void> {
  if (work.identity === undefined || parts.store.state().taskKeys.sequence > 0) return
  // The identity is validated first, so that no keys are created for an identity that will be refused.
  if (parseTaskIdentity(work.identity).jwt !== undefined) requireJwtIssuer(parts.store.state())
  await ensureTaskKeys(parts)
}

/** Refuses to drop the former keys while a JWT or certificate that was signed with those keys may still be valid. */
function checkFormerKeysUnused({ taskKeys: { ring }, tasks, identityGrants }: ClusterState, now: number): void {
  if (!ring?.former) return
  let until = 0
  for (const { createdAt, endedAt, lifetimeMs } of [
    ...listIdentityUses(tasks, now),
    ...listGrantPeriods(identityGrants, now),
  ])
    if (createdAt <= ring.changedAt) until = Math.max(until, Math.min(endedAt, ring.changedAt) + lifetimeMs)
  if (now < until)
    throw new ClusterError(
      'TASK_KEYS_IN_USE',
      `tasks may use the keys from before the last rotation until ${new Date(until).toISOString()}; rotate then, or add --force`,
    )
}

/** @throws ClusterError `TASK_KEYS_IN_USE`, and the errors of {@link ensureTaskKeys}. */
export async function rotateTaskKeyRing(
  parts: TaskKeyDependencies,
  { all = false, force = false },
): Promise<TaskKeyRing> {
  const { store, now } = parts
  if (all) return await replaceTaskKeys(parts, () => true)
  // If no keys exist, new keys are created and not rotated. They were never published, so they need no rotation.
  if (store.state().taskKeys.ring === null) return await ensureTaskKeys(parts)
  const next = await createTaskKeySet(requireTrustDomain(store.state()), now())
  return await commitTaskKeys(parts, (state) => {
    if (!force) checkFormerKeysUnused(state, now())
    return { type: 'rotate', next, now: now() }
  })
}

/** Stores the issuer URL and creates the signing keys, so that OIDC discovery works before the first task starts. */
export async function configureJwtIssuer(parts: TaskKeyDependencies, issuer: string): Promise<void> {
  requireTrustDomain(parts.store.state())
  await parts.store.commit(() => [
    { part: 'taskKeys', command: { type: 'set-issuer', issuer } },
    buildAuditCommand({ kind: 'manager' }, updateSettings.path, parts.now()),
  ])
  // Only the first keys are created here. Withdrawn keys are replaced by a background job.
  if (parts.store.state().taskKeys.sequence === 0 && parts.engine.isPrivate(parts.store.state().membership))
    await ensureTaskKeys(parts)
}

/**
 * Creates the signing keys whenever the cluster needs keys and has none, for example after the removal of a manager.
 * Emits an event for each change of the keys.
 *
 * @throws the reason of `signal`.
 */
export async function maintainTaskKeys(
  parts: TaskKeyDependencies & Pick<ManagerComponents, 'announce' | 'sleep'>,
  job: Job,
): Promise<void> {
  const { signal } = job
  const { store, sleep, announce } = parts
  const keysChanged = createNotifier()
  store.onChange(({ before, after: { taskKeys } }) => {
    if (before.taskKeys.sequence === taskKeys.sequence) return
    if (taskKeys.ring !== null && before.taskKeys.sequence > 0)
      announce({ event: 'task-keys-changed', keyId: taskKeys.ring.current.id, all: taskKeys.ring.former === null })
    keysChanged.notify()
  })
  for (;;) {
    signal.throwIfAborted()
    const { issuer, ring, sequence } = store.state().taskKeys
    if (ring !== null || (sequence === 0 && issuer === null)) await keysChanged.wait(signal)
    else
      await ensureTaskKeys(parts).then(job.succeeded, async (error: unknown) => {
        if (errorCodeOf(error) !== 'TASK_KEYS_WITHDRAWN') job.failed(error)
        await sleep(RETRY_PAUSE_MS, { signal })
      })
  }
}
