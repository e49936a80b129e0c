import {
  Availability as WireAvailability,
  IssuanceState as WireIssuanceState,
  NodeRole as WireRole,
} from '../gen/docker/swarmkit/v1/node_pb.ts'
import { TaskState as WireTaskState } from '../gen/docker/swarmkit/v1/task_pb.ts'
import { SecretState as WireSecretState } from '../gen/leastwise/v1/secret_reports_pb.ts'
import type { Availability, NodeRole } from '../node-description.ts'
import type { SecretReportState } from '../secret-report.ts'
import type { IssuanceState } from '../session-update.ts'
import type { TaskState } from '../task.ts'
import { type MessageSender, malformedFieldError } from './fields.ts'

/** Converts between the names and the wire numbers of an enum. An unknown number is refused. */
interface EnumCodec<Word extends string, Wire extends number> {
  readonly encode: (word: Word) => Wire
  readonly decode: (wire: number, sender: MessageSender) => Word
}

function createEnumCodec<Word extends string, Wire extends number>(
  what: string,
  rows: Readonly<Record<Word, Wire>>,
): EnumCodec<Word, Wire> {
  const words = new Map<number, Word>()
  for (const word of Object.keys(rows) as Word[]) words.set(rows[word], word)
  return {
    encode: (word) => rows[word],
    decode: (wire, sender) => {
      const word = words.get(wire)
      if (word === undefined) throw malformedFieldError(sender, what)
      return word
    },
  }
}

/** Converts node roles to and from their wire numbers. */
export const roleCodec: EnumCodec<NodeRole, WireRole> = createEnumCodec('role', {
  worker: WireRole.WORKER,
  manager: WireRole.MANAGER,
})

/** Converts node availabilities to and from their wire numbers. */
export const availabilityCodec: EnumCodec<Availability, WireAvailability> = createEnumCodec('availability', {
  active: WireAvailability.ACTIVE,
  pause: WireAvailability.PAUSE,
  drain: WireAvailability.DRAIN,
})

/**
 * Converts certificate states to and from their wire numbers. The wire's "unknown" is decoded as `pending`, since both
 * mean "not issued yet".
 */
export const issuanceStateCodec: EnumCodec<IssuanceState, WireIssuanceState> = createEnumCodec('certificate state', {
  renew: WireIssuanceState.RENEW,
  pending: WireIssuanceState.PENDING,
  issued: WireIssuanceState.ISSUED,
  failed: WireIssuanceState.FAILED,
  rotate: WireIssuanceState.ROTATE,
})

/** Converts task states to and from their wire numbers. */
export const taskStateCodec: EnumCodec<TaskState, WireTaskState> = createEnumCodec('task state', {
  new: WireTaskState.NEW,
  pending: WireTaskState.PENDING,
  assigned: WireTaskState.ASSIGNED,
  accepted: WireTaskState.ACCEPTED,
  preparing: WireTaskState.PREPARING,
  ready: WireTaskState.READY,
  starting: WireTaskState.STARTING,
  running: WireTaskState.RUNNING,
  complete: WireTaskState.COMPLETE,
  shutdown: WireTaskState.SHUTDOWN,
  failed: WireTaskState.FAILED,
  rejected: WireTaskState.REJECTED,
  remove: WireTaskState.REMOVE,
  orphaned: WireTaskState.ORPHANED,
})

/** Converts the states of secret reports to and from their wire numbers. */
export const secretReportStateCodec: EnumCodec<SecretReportState, WireSecretState> = createEnumCodec(
  'state of a secret',
  {
    held: WireSecretState.HELD,
    taken: WireSecretState.TAKEN,
    wiped: WireSecretState.WIPED,
    refused: WireSecretState.REFUSED,
  },
)
