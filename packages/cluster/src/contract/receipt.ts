import { systemDigest } from '@leastwise/identity/node'
import type { SecretReportState } from '@leastwise/swarm'

/** Says that a task or a node got, took up or wiped a version of a secret. It holds nothing of the value. */
export interface Receipt {
  /** 1, 2, 3 and so on. */
  readonly number: number
  /** When the manager noted it, epoch milliseconds. */
  readonly at: number
  /**
   * `granted`: the manager gives it to the task, node or zone that the receipt names, or else to all readers of the
   * secret. The node reports the other states.
   */
  readonly state: SecretReportState | 'granted'
  readonly secretId: string
  /** The name of the secret. */
  readonly secret: string
  /** Of the value. */
  readonly version: number
  /** The task has asked for this version alone. */
  readonly pinned?: true
  /** Absent if the node reads the secret without a task. */
  readonly taskId?: string
  readonly nodeId?: string
  /** The zone of a `secrets.grant`. */
  readonly zone?: string
  /** By the clock of the node. */
  readonly nodeAt?: number
  /** Why it was refused. */
  readonly reason?: string
}

/** The chain before the first receipt. */
export const NO_CHAIN: string = '0'.repeat(64)

/** The hash over everything up to a receipt, in hexadecimal, made from the one before it and the receipt as a line of JSON. */
export const chainedHash = (before: string, line: string): string =>
  Buffer.from(systemDigest.sha256(Buffer.from(`${before}\n${line}`))).toString('hex')

/** The first line of a file of receipts. */
export interface ReceiptsHead {
  readonly clusterId: string
  /** The number of the first receipt. */
  readonly first: number
  /** The hash of the chain before it, in hexadecimal. */
  readonly before: string
}

/** The last line of a file of receipts. */
export interface ReceiptsSeal {
  readonly signedAt: number
  /** The number of the last receipt. */
  readonly last: number
  /** The hash of the chain up to it, in hexadecimal. */
  readonly hash: string
  /** The signature by the manager's node key, in Base64. */
  readonly signature: string
  /** The manager's certificates, PEM. */
  readonly certificates: string
}

/** The verified facts of a valid file of receipts. */
export interface ReceiptsCheck extends ReceiptsHead, Pick<ReceiptsSeal, 'hash' | 'last' | 'signedAt'> {
  /** The manager that signed the file. */
  readonly managerId: string
}
