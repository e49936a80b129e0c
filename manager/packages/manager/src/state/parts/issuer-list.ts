import { ClusterError } from '@leastwise/contract'
import type { StatePart } from '../state-part.ts'

/** An intermediate that was issued to a manager and has not expired. */
export interface IssuedIntermediate {
  /** The certificate request for this intermediate, in PEM. */
  readonly csr: string
  readonly certificate: string
  /** The serial number, in lower-case hexadecimal. */
  readonly serial: string
  readonly notAfter: number
}

/** A manager's request for an intermediate certificate, with a signature that proves which manager sent the request. */
export interface PendingIntermediate {
  readonly csr: string
  readonly proof: SignedStatement
  /** The time of the request, in epoch milliseconds. */
  readonly at: number
}

/** The intermediates of one manager. All fields are public data, and only that manager has the private keys. */
export interface IssuerRecord {
  readonly managerId: string
  readonly pending: PendingIntermediate | null
  /** The manager's intermediates, the newest last. */
  readonly issued: readonly IssuedIntermediate[]
  /**
   * True if the manager no longer issues certificates. The manager's intermediates stay in the list until they expire.
   * The manager may have set this flag itself, and may still have the private keys.
   */
  readonly isGone: boolean
}

export type IssuersByManagerId = ReadonlyMap<string, IssuerRecord>

export type IssuerCommand =
  | ({ readonly type: 'request'; readonly managerId: string; readonly now: number } & Omit<PendingIntermediate, 'at'>)
  /** Records the answer to the pending request. An answer to any other request is ignored. */
  | ({ readonly type: 'record'; readonly managerId: string } & IssuedIntermediate)
  /** The node is no longer a manager. */
  | { readonly type: 'forget'; readonly managerId: string }
  | { readonly type: 'forget-ended'; readonly now: number }

export type IssuerEvent =
  | ({ readonly type: 'intermediate-requested'; readonly managerId: string } & PendingIntermediate)
  | ({ readonly type: 'intermediate-recorded'; readonly managerId: string } & IssuedIntermediate)
  | { readonly type: 'issuer-forgotten'; readonly managerId: string }
  | { readonly type: 'intermediates-ended'; readonly now: number }

/**
 * The limit on unexpired intermediates of one manager. A manager normally gets one every three days, and one more at
 * each change of its unlock key. The serial number of each intermediate is needed until the intermediate expires.
 */
// Limit: intermediates of a manager that have not ended. Beyond it: `TOO_MANY_INTERMEDIATES`.
export const MAX_LIVE_INTERMEDIATES = 64

const EMPTY_ISSUER_RECORD: Omit<IssuerRecord, 'managerId'> = { pending: null, issued: [], isGone: false }

/** Returns the managers that currently issue from their own intermediate. */
export const listActiveIssuers = (list: IssuersByManagerId): readonly IssuerRecord[] =>
  [...list.values()].filter(({ isGone }) => !isGone)

const updateIssuerRecord = (
  list: IssuersByManagerId,
  managerId: string,
  change: (record: IssuerRecord) => IssuerRecord,
): IssuersByManagerId =>
  new Map(list).set(managerId, change(list.get(managerId) ?? { managerId, ...EMPTY_ISSUER_RECORD }))

/**
 * The managers that issue certificates from their own intermediate CA, and the intermediate certificates of these
 * managers.
 */
export const issuersStatePart: StatePart<IssuersByManagerId, IssuerCommand, IssuerEvent> = {
  initial: new Map<string, IssuerRecord>(),

  decide(list: IssuersByManagerId, command: IssuerCommand): readonly IssuerEvent[] {
    switch (command.type) {
      case 'request': {
        const { managerId, csr, proof, now } = command
        const { issued } = list.get(managerId) ?? EMPTY_ISSUER_RECORD
        if (issued.some((each) => each.csr === csr)) return []
        if (issued.length >= MAX_LIVE_INTERMEDIATES)
          throw new ClusterError(
            'TOO_MANY_INTERMEDIATES',
            `this manager has ${MAX_LIVE_INTERMEDIATES} intermediates that have not ended; wait until one has`,
          )
        return [{ type: 'intermediate-requested', managerId, csr, proof, at: now }]
      }
      case 'record': {
        const { managerId, csr, certificate, serial, notAfter } = command
        // The certificate is discarded if its request is no longer pending: a newer request exists, the request is
        // already signed, or the manager was removed.
        if (list.get(managerId)?.pending?.csr !== csr) return []
        return [{ type: 'intermediate-recorded', managerId, csr, certificate, serial, notAfter }]
      }
      case 'forget':
        return list.get(command.managerId)?.isGone === false
          ? [{ type: 'issuer-forgotten', managerId: command.managerId }]
          : []
      case 'forget-ended':
        return [...list.values()].some(({ issued }) => issued.some(({ notAfter }) => notAfter < command.now))
          ? [{ type: 'intermediates-ended', now: command.now }]
          : []
    }
  },

  evolve(list: IssuersByManagerId, event: IssuerEvent): IssuersByManagerId {
    switch (event.type) {
      case 'intermediate-requested': {
        const { managerId, csr, proof, at } = event
        return updateIssuerRecord(list, managerId, (record) => ({
          ...record,
          pending: { csr, proof, at },
          isGone: false,
        }))
      }
      case 'intermediate-recorded': {
        const { managerId, csr, certificate, serial, notAfter } = event
        return updateIssuerRecord(list, managerId, ({ issued, pending }) => ({
          managerId,
          pending: pending?.csr === csr ? null : pending,
          issued: [...issued, { csr, certificate, serial, notAfter }],
          isGone: false,
        }))
      }
      case 'issuer-forgotten': {
        const next = new Map(list)
        const { managerId } = event
        const issued = list.get(managerId)?.issued ?? []
        if (issued.length === 0) next.delete(managerId)
        else next.set(managerId, { managerId, pending: null, issued, isGone: true })
        return next
      }
      case 'intermediates-ended':
        return new Map(
          [...list].flatMap(([managerId, record]) => {
            const issued = record.issued.filter(({ notAfter }) => notAfter >= event.now)
            return issued.length === 0 && record.pending === null ? [] : [[managerId, { ...record, issued }] as const]
          }),
        )
    }
  },

  *history(list) {
    for (const { managerId, pending, issued, isGone } of list.values()) {
      for (const each of issued) yield { type: 'intermediate-recorded', managerId, ...each }
      if (pending !== null) yield { type: 'intermediate-requested', managerId, ...pending }
      if (isGone) yield { type: 'issuer-forgotten', managerId }
    }
  },

  readers: { none: 'Each issuer is a manager.' },
  incidents: {
    breakIn: { unaffected: 'The removal of a manager revokes its intermediates.' },
    restore: { unaffected: 'Serial numbers are random, and a manager without an intermediate requests one.' },
    retirement: (_list, { nodeId }) => [{ commands: [{ type: 'forget', managerId: nodeId }] }],
  },

  kinds: {
    'intermediate-requested': { effect: 'gives' },
    'intermediate-recorded': { effect: 'gives' },
    'issuer-forgotten': { effect: 'takes' },
    'intermediates-ended': { effect: 'gives' },
  },
}

/** A statement with its signature and the signer's certificates. */
export interface SignedStatement {
  readonly statement: Uint8Array
  readonly signature: Uint8Array
  /** The signing manager's certificate chain in PEM, with its own certificate first. */
  readonly chain: string
}
