import { createPrivateKey, type KeyObject, randomUUID, sign } from 'node:crypto'
import { errorCodeOf, type IdentityFile, listIdentityFiles } from '@leastwise/contract'
import { type Authority, issueSvid, nodeOf, openAuthority, parseCertificate, parseCsr } from '@leastwise/identity'
import { openSigner, systemDigest, systemRandom, systemVerifier } from '@leastwise/identity/node'
import type { TaskIdentityAnswer, TaskIdentityRequest } from '@leastwise/swarm'
import { checkIdentityNotDuplicated } from '../../nodes/duplicated-identity.ts'
import type { ManagerComponents } from '../../ports/components.ts'
import type { TaskKeySet } from '../../state/parts/identity/task-keys.ts'
import { findTask, hasTaskEnded, type TaskRecord } from '../../state/parts/task-list.ts'
import { requireJwtIssuer, resolveTaskIdentityNames } from './task-names.ts'

// Limit (Secrets and tasks): requests of a worker for one identity file, at one manager | $ at once, then one in 10 seconds | `IDENTITY_TOO_OFTEN`
const MAX_IDENTITY_REQUEST_BURST = 10
const IDENTITY_REQUEST_INTERVAL_MS = 10_000

/**
 * The error codes that are sent to the worker, because the worker can react to them. All other errors are sent as
 * `INTERNAL`.
 */
const REFUSAL_CODE_PATTERN = /^(?:CSR_|TASK_|IDENTITY_NOT_CONFIGURED$)/

/** Parsed keys are cached, because parsing a key takes longer than signing. */
const jwtKeyCache = new WeakMap<TaskKeySet, KeyObject>()
const authorityCache = new WeakMap<TaskKeySet, Promise<Authority>>()

const encodeJsonAsBase64Url = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url')

function signJwt(keys: TaskKeySet, claims: object): string {
  const key =
    jwtKeyCache.get(keys) ??
    keys.jwtKey.expose(({ buffer, byteOffset, length }) =>
      createPrivateKey({ key: Buffer.from(buffer, byteOffset, length), format: 'der', type: 'pkcs8' }),
    )
  jwtKeyCache.set(keys, key)
  // The SPIFFE JWT-SVID standard allows only the header fields `alg`, `kid` and `typ`.
  const signed = `${encodeJsonAsBase64Url({ alg: 'RS256', kid: keys.id, typ: 'JWT' })}.${encodeJsonAsBase64Url(claims)}`
  return `${signed}.${sign('sha256', Buffer.from(signed), key).toString('base64url')}`
}

async function openTaskCertificateAuthority(keys: TaskKeySet): Promise<Authority> {
  const authority =
    authorityCache.get(keys) ??
    openAuthority(
      { certificate: parseCertificate(keys.caCertificate), signer: keys.caKey.expose(openSigner) },
      { verifier: systemVerifier },
    )
  authorityCache.set(keys, authority)
  return await authority
}

/**
 * Returns a rate limiter for identity files. Each call counts one request, and returns whether the request is within
 * the limit.
 */
function createIdentityRequestLimit(now: () => number): (task: TaskRecord, file: IdentityFile) => boolean {
  // For each task and identity file, the time at which the rate limit allows a full burst again. The map's key is the
  // task's `secrets` array, which stays the same object for the task's lifetime. So the entry is garbage-collected with
  // the task.
  const paidUntil = new WeakMap<TaskRecord['secrets'], Map<string, number>>()
  return ({ id, secrets }, { name }) => {
    const ofTask = paidUntil.get(secrets) ?? new Map<string, number>()
    paidUntil.set(secrets, ofTask)
    const [key, at, burstMs] = [`${id}/${name}`, now(), MAX_IDENTITY_REQUEST_BURST * IDENTITY_REQUEST_INTERVAL_MS]
    // The stored time is capped at `at + burstMs`. Otherwise a clock that was set back would block requests for a long
    // time.
    const from = Math.min(Math.max(ofTask.get(key) ?? at, at), at + burstMs)
    const isAllowed = from + IDENTITY_REQUEST_INTERVAL_MS <= at + burstMs
    ofTask.set(key, isAllowed ? from + IDENTITY_REQUEST_INTERVAL_MS : from)
    return isAllowed
  }
}

/**
 * Returns the function that answers a worker's request for a JWT or a certificate. A worker gets these files only for
 * its own active tasks. The request supplies a public key, but no claims. The request is not written to the log.
 */
export function createIdentityIssuer({
  store,
  now,
}: Pick<ManagerComponents, 'now' | 'store'>): (
  nodeId: string,
  request: TaskIdentityRequest,
) => Promise<TaskIdentityAnswer> {
  const isWithinLimit = createIdentityRequestLimit(now)

  const findGrant = (nodeId: string, { taskId, file: name }: TaskIdentityRequest) => {
    const state = store.state()
    checkIdentityNotDuplicated(state, nodeId)
    const task = findTask(state.tasks, taskId)
    if (task?.nodeId !== nodeId || hasTaskEnded(task) || nodeOf(state.membership, nodeId) === null) return null
    const file = listIdentityFiles(task.identity).find((one) => one.name === name)
    const names = resolveTaskIdentityNames(state, task)
    return file === undefined || names === null ? null : { state, task, file, names }
  }

  const issue = async (nodeId: string, request: TaskIdentityRequest): Promise<TaskIdentityAnswer> => {
    // The log is read first, because another manager may have evicted the node, removed the task, or replaced the keys.
    await store.upToDate()
    const grant = findGrant(nodeId, request)
    // The refusal is the same for an unknown task and for a task of another node. So it does not reveal the tasks of
    // other nodes.
    if (grant === null) return { refusal: 'IDENTITY_NOT_GRANTED' }
    const { state, task, file, names } = grant
    const keys = state.taskKeys.ring?.current
    if (keys === undefined) return { refusal: 'TASK_KEYS_WITHDRAWN' }
    if (!isWithinLimit(task, file)) return { refusal: 'IDENTITY_TOO_OFTEN' }
    const { audience, lifetimeMs } = file
    if (audience === null) {
      const options = { now: now(), random: systemRandom, verifier: systemVerifier, digest: systemDigest }
      const { pem } = await issueSvid(
        await openTaskCertificateAuthority(keys),
        parseCsr(request.csr),
        { ...names, lifetimeMs },
        options,
      )
      return { credential: pem, keyId: keys.id }
    }
    const iat = Math.floor(now() / 1000)
    const claims = {
      iss: requireJwtIssuer(state),
      sub: names.spiffeId,
      aud: audience,
      iat,
      exp: iat + Math.floor(lifetimeMs / 1000),
      jti: randomUUID(),
      zone: names.zone,
      service: names.service,
      task: task.id,
      node: nodeId,
    }
    return { credential: signJwt(keys, claims), keyId: keys.id }
  }

  return async (nodeId, request) =>
    await issue(nodeId, request).catch((error: unknown) => {
      const refusal = errorCodeOf(error) ?? ''
      if (REFUSAL_CODE_PATTERN.test(refusal)) return { refusal }
      throw error
    })
}
