import { type Membership, nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import type { StatePart } from '../../state-part.ts'
import { listIdentityUses, type TaskList } from '../tasks/task-records.ts'
import { type IdentityGrants, listGrantUsesOfNode } from './identity-grants.ts'

/** A key for JWTs and a CA for certificates, which are rotated together. Private keys are PKCS #8 in DER. */
export interface TaskKeySet<PrivateKey = Secret> {
  /** The `kid` of JWTs. This id is also included in the CA's name. */
  readonly id: string
  readonly jwtKey: PrivateKey
  /** The public key of `jwtKey`, as the fields of an RSA JWK. */
  readonly jwk: { readonly n: string; readonly e: string }
  readonly caKey: PrivateKey
  /** The CA's certificate, in PEM. */
  readonly caCertificate: string
}

/**
 * Only the current key set signs. Verifiers get the former, current and next public keys, so a verifier's copy stays
 * valid across one rotation.
 */
export interface TaskKeyRing<PrivateKey = Secret> {
  readonly former: TaskKeySet<PrivateKey> | null
  readonly current: TaskKeySet<PrivateKey>
  readonly next: TaskKeySet<PrivateKey>
  readonly changedAt: number
}

/** The state from which the identities of tasks are issued. */
export interface TaskKeys {
  /** The `iss` of JWTs; null if the cluster issues no JWTs. */
  readonly issuer: string | null
  /** The keys that sign task identities. Null before the keys are first needed, and after the keys were withdrawn. */
  readonly ring: TaskKeyRing | null
  /** How many times the key ring has changed. */
  readonly sequence: number
}

export type NewTaskKeySet = TaskKeySet<Uint8Array>

export type TaskKeysCommand =
  | { readonly type: 'set-issuer'; readonly issuer: string }
  | { readonly type: 'replace'; readonly current: NewTaskKeySet; readonly next: NewTaskKeySet; readonly now: number }
  | { readonly type: 'rotate'; readonly next: NewTaskKeySet; readonly now: number }
  /** Drops all keys, because a removed manager knows them. */
  | { readonly type: 'withdraw' }

export type TaskKeysEvent =
  | { readonly type: 'issuer-set'; readonly issuer: string }
  | { readonly type: 'task-keys-changed'; readonly ring: TaskKeyRing<Uint8Array> | null; readonly sequence: number }

const convertKeySet = <From, To>(set: TaskKeySet<From>, convert: (key: From) => To): TaskKeySet<To> => ({
  ...set,
  jwtKey: convert(set.jwtKey),
  caKey: convert(set.caKey),
})

function convertKeyRing<From, To>(ring: TaskKeyRing<From> | null, convert: (key: From) => To): TaskKeyRing<To> | null {
  if (ring === null) return null
  const { former, current, next, changedAt } = ring
  return {
    former: former && convertKeySet(former, convert),
    current: convertKeySet(current, convert),
    next: convertKeySet(next, convert),
    changedAt,
  }
}

const copySecretBytes = (key: Secret): Uint8Array => key.expose((bytes) => Uint8Array.from(bytes))

/** Returns the key sets that verifiers should trust. The key set that currently signs comes first. */
export const listTaskKeySets = (ring: TaskKeyRing | null): readonly TaskKeySet[] =>
  ring === null ? [] : [ring.current, ring.next, ...(ring.former === null ? [] : [ring.former])]

/** The state parts that tell which node has which identity. */
export interface IdentityHolders {
  readonly tasks: TaskList
  readonly identityGrants: IdentityGrants
  readonly membership: Membership
}

/** Returns the services for which a node may have a valid JWT or certificate, each with the end of the validity. */
function findExposedIdentities(
  ring: TaskKeyRing | null,
  { tasks, identityGrants, membership }: IdentityHolders,
  nodeId: string,
  now: number,
): ReadonlyMap<string, number> {
  const untilByService = new Map<string, number>()
  const granted = listGrantUsesOfNode(identityGrants, { nodeId, zone: nodeOf(membership, nodeId)?.zone }, now)
  for (const { nodeId: holder, service, endedAt, lifetimeMs } of [...listIdentityUses(tasks, now), ...granted]) {
    const until = endedAt + lifetimeMs
    const isReplaced = ring === null || (ring.former === null && ring.changedAt > endedAt)
    if (holder === nodeId && until > now && !isReplaced)
      untilByService.set(service, Math.max(until, untilByService.get(service) ?? 0))
  }
  return untilByService
}

export const taskKeysStatePart: StatePart<TaskKeys, TaskKeysCommand, TaskKeysEvent, IdentityHolders> = {
  initial: { issuer: null, ring: null, sequence: 0 },

  decide({ issuer, ring, sequence }, command): readonly TaskKeysEvent[] {
    const change = (to: TaskKeyRing<Uint8Array> | null): readonly TaskKeysEvent[] => [
      { type: 'task-keys-changed', ring: to, sequence: sequence + 1 },
    ]
    switch (command.type) {
      case 'set-issuer':
        return command.issuer === issuer ? [] : [{ type: 'issuer-set', issuer: command.issuer }]
      case 'replace':
        return change({ former: null, current: command.current, next: command.next, changedAt: command.now })
      case 'rotate': {
        const kept = convertKeyRing(ring, copySecretBytes)
        if (kept === null) return []
        return change({ former: kept.current, current: kept.next, next: command.next, changedAt: command.now })
      }
      case 'withdraw':
        return ring === null ? [] : change(null)
    }
  },

  evolve: (keys, event) =>
    event.type === 'issuer-set'
      ? { ...keys, issuer: event.issuer }
      : { ...keys, sequence: event.sequence, ring: convertKeyRing(event.ring, (key) => Secret.copyOf(key)) },

  *history({ issuer, ring, sequence }) {
    if (issuer !== null) yield { type: 'issuer-set', issuer }
    if (sequence > 0) yield { type: 'task-keys-changed', ring: convertKeyRing(ring, copySecretBytes), sequence }
  },

  readers: { none: 'Managers accept no identity of a task.' },
  incidents: {
    *breakIn(keys, { cluster, nodeId, isManager, now }) {
      const isDone = ({ sequence }: TaskKeys): boolean => sequence > keys.sequence
      const command = ['oidc', 'rotate', '--all']
      if (isManager && keys.ring !== null)
        yield { step: { kind: 'task-identity', id: 'keys', why: 'a manager can sign as any task', command }, isDone }
      for (const [id, until] of findExposedIdentities(keys.ring, cluster, nodeId, now)) {
        const why = `a thief can log in as this service; once the node is removed, for ${Math.ceil((until - now) / 60_000)} more minute(s)`
        yield { step: { kind: 'task-identity', id, why, command }, isDone }
      }
    },
    // The sequence number of the SPIFFE bundle adds the time of the last restore to this part's `sequence`.
    *restore({ ring }) {
      if (ring !== null)
        yield {
          step: {
            kind: 'task-identity',
            id: 'keys',
            why: 'If the keys for tasks were replaced since, the former keys sign again. Replace them',
            command: ['oidc', 'rotate', '--all'],
          },
        }
    },
    *retirement({ ring, issuer }, { couldReadLog }) {
      if (!couldReadLog || ring === null) return
      // New keys are created after the manager has lost its access to the log.
      yield {
        commands: [{ type: 'withdraw' }],
        step: {
          kind: 'verifier',
          id: 'certificates of tasks',
          why: 'Logins of tasks with certificates fail until their servers trust the new keys for tasks',
          command: ['ca', 'tasks'],
        },
      }
      if (issuer !== null)
        yield {
          step: {
            kind: 'verifier',
            id: 'JWTs of tasks',
            why: 'Logins of tasks with JWTs fail until their servers have the new keys. If you publish the keys as files, export them again',
            command: ['oidc', 'export', 'DIR'],
          },
        }
    },
  },

  kinds: {
    'issuer-set': { effect: 'gives' },
    'task-keys-changed': { effect: 'takes' },
  },
}
