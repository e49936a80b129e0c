import type { AuditRecord } from '../answers/audit.ts'
import { type Abortable, joinJsonLines, type OperationCaller, type Place } from '../calls/caller.ts'
import type { NoFields, StreamOperation } from '../calls/operation.ts'
import type { ReceiptsFileHeader, ReceiptsFileSignature } from '../secrets/receipt.ts'

/** Selects records of the audit trail. The default is every record that is kept. */
export interface AuditRange {
  /** Skips the records up to this number. A collector gives the last number that it has stored. */
  readonly after?: number
  /**
   * The name or id of the caller, the actor or run of a CI job, or a caller without a name, such as `socket`. Each
   * spelling of a name fits, and the first four or more characters of an id.
   */
  readonly by?: string
  /** The name or id of a target, or of a secret, node, service, token or rule that a target uses. Compared as `by` is. */
  readonly target?: string
  /** Skips the records before this time, in epoch milliseconds. */
  readonly since?: number
  /** Skips the records from this time on. */
  readonly until?: number
  /** Skips all but this many of the newest records that the other options select. */
  readonly last?: number
  /** Goes on with each new record. */
  readonly follow?: boolean
}

export const readAudit: StreamOperation<AuditRange, AuditRecord> = {
  path: 'audit/ls',
  form: 'stream',
  needs: 'read',
  method: 'audit',
  fields: {
    // The command reads `--after` itself, because it is a hash together with `--verify`.
    after: { kind: 'integer', optional: true },
    by: { kind: 'string', optional: true, flag: '--by NAME', help: 'only the changes by this person, job or node' },
    target: { kind: 'string', optional: true, flag: '--target NAME', help: 'only the records with this name or id' },
    since: { kind: 'integer', optional: true },
    until: { kind: 'integer', optional: true },
    last: { kind: 'integer', optional: true, flag: '--last N', help: 'only the newest N records' },
    follow: { kind: 'boolean', optional: true, flag: '--follow', help: 'keep printing new records' },
  },
}

export const signAudit: StreamOperation<NoFields, AuditRecord | ReceiptsFileHeader | ReceiptsFileSignature> = {
  path: 'audit/export',
  form: 'stream',
  needs: 'read',
  method: 'signedAudit',
  fields: {},
}

/** The methods that read the audit trail. */
export interface AuditMethods {
  /**
   * Yields the records of who changed what, the oldest first. A gap in their numbers means that the missing records are
   * no longer kept. The gap before a record `restore` is an exception.
   *
   * @throws ClusterError `NOT_FOUND` if `after` is above the newest number.
   */
  readonly audit: (options?: Abortable & AuditRange) => AsyncGenerator<AuditRecord, void, void>
  /**
   * Returns the audit trail as lines of JSON that this manager has signed. `verifyAudit` checks them. For the operator of
   * a zone, they begin after the last record in which `audit` masks a value.
   */
  readonly signedAudit: () => Promise<string>
}

export const createAuditMethods = ({ follow }: Pick<OperationCaller<Place>, 'follow'>): AuditMethods => ({
  audit: (options) => follow(readAudit, {}, options),
  signedAudit: async () => await joinJsonLines(follow(signAudit, {})),
})
