import { awaitUnlessAborted, type Clock, createDeadline, createNotifier, joinSignals } from '@leastwise/base'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import {
  type Abortable,
  type AnnounceNodeEvent,
  checkArgument,
  createSharedAbortController,
  errorCodeOf,
  NODE_READER_ID_PREFIX,
  NODE_READER_LABEL,
  validateOptions,
} from '@leastwise/contract'
import { TEMPORARY_MARGIN_MS } from '@leastwise/membership/membership/membership.ts'
import type { Secret } from '@leastwise/secrets/secret.ts'
import { parseSecretName } from '@leastwise/secrets/secret-name.ts'
import {
  type AskForSecrets,
  createSecretReportQueue,
  type NodeCredentials,
  type Worker,
} from '@leastwise/swarm/internal'
import { createId } from '@leastwise/tokens/id.ts'
import { awaitFinalReport } from '../receipts/final-report.ts'
import { createSecretReporter } from '../receipts/secret-reports.ts'
import { stripRotationSuffix } from '../tasks/task-contents.ts'
import type { GrantAccess } from './granted-files.ts'
import { createGrantedNames, KNOWN_ANSWER_TIMEOUT_MS } from './granted-names.ts'
import {
  createGrantedSecretStore,
  createSpellingLookup,
  type GrantedSecret,
  type GrantedSecretStore,
  type GrantedValue,
  type OpenSealedGrants,
} from './granted-values.ts'
import type { NodeValues } from './node-values.ts'
import {
  createBatchingSecretRequester,
  FIRST_READ_TIMEOUT_MS,
  managerUnreachableError,
  notGrantedError,
  RETRY_PAUSE_MS,
  type SecretRequestOutcome,
} from './secret-requests.ts'
import { createEnvReader } from './secret-variables.ts'
import type { AgentSecrets } from './secrets-api.ts'

/** The component of a node that fetches secrets for the node's own program. */
export interface NodeSecretReader {
  readonly secrets: AgentSecrets
  readonly grants: GrantAccess & Pick<NodeValues, 'sealed'>
  /** The labels to add to the node's description. */
  readonly labels: Readonly<Record<string, string>>
  readonly held: GrantedSecretStore['held']
  /** Returns the values that are in memory. */
  readonly values: GrantedSecretStore['list']
  /**
   * Wraps the task executor's `Worker`. The wrapper passes on all assignments, except the secret values that the node's
   * own program reads.
   */
  readonly wrap: (worker: Worker) => Worker
  /**
   * Call it when the node has a new identity. The first assignments of that identity say which values stay: the granted
   * ones, and those that a restore has lost.
   */
  readonly changeIdentity: (former: Pick<NodeCredentials, 'nodeId' | 'notAfter'>) => void
  /** Returns the field `formerId` of the node's work report. */
  readonly formerId: () => string | undefined
  /**
   * Wipes the secret values at once, and then tells the manager that the node no longer reads them. Later reads of a
   * secret throw `reason`. Never rejects.
   */
  readonly close: (reason: Error) => Promise<void>
}

/**
 * Copies a secret into a new buffer. The buffer does not come from Node's buffer pool, whose memory is shared with
 * other buffers.
 */
const copyToBuffer = (value: Secret): Buffer => value.expose((bytes) => Buffer.from(Uint8Array.from(bytes).buffer))

/** Validates the arguments of a call, and returns the name in lower case. */
function validateNameArgument(method: string, name: string, options: Abortable): string {
  checkArgument(method, 'name', name, 'a string')
  validateOptions(method, options, { signal: 'an AbortSignal?' })
  parseSecretName(stripRotationSuffix(name))
  return name.toLowerCase()
}

interface NodeSecretReaderOptions {
  readonly clock: Clock
  readonly announce: AnnounceNodeEvent
  /** Undefined on a node without a reader key. */
  readonly openSealed?: OpenSealedGrants | undefined
}

/** How often the manager is asked whether `NAME.next` or `NAME.previous` is a secret of its own. */
const OTHER_VALUE_RECHECK_MS = 10_000

/** Requests a secret in the node's last session. Undefined before the first session. */
type RequestSecret = ((name: string) => Promise<SecretRequestOutcome>) | undefined

/**
 * Returns the check for `NAME.next` or `NAME.previous` of a secret in memory. The check throws if no rotation is under
 * way. A secret of its own can have such a name too. So the manager is asked briefly the first time, and later in the
 * background.
 */
function createOtherValueCheck(values: Pick<GrantedSecretStore, 'find'>, clock: Clock) {
  /** For each absent `NAME.next` and `NAME.previous`, the time at which the manager was last asked for that name. */
  const absentOtherValues = new Map<string, number>()
  return async (name: string, request: RequestSecret, signal: AbortSignal): Promise<void> => {
    if (request === undefined) return
    const askedAt = absentOtherValues.get(name)
    if (askedAt !== undefined && Math.abs(clock.now() - askedAt) < OTHER_VALUE_RECHECK_MS) throw notGrantedError()
    const asked = request(name)
    if (askedAt === undefined) {
      using patience = createDeadline(signal, KNOWN_ANSWER_TIMEOUT_MS, clock)
      const outcome = await awaitUnlessAborted(asked, patience.signal).catch(() => null)
      signal.throwIfAborted()
      const isSecret = outcome !== null && !outcome.failure && errorCodeOf(outcome.refusal) !== 'SECRET_NOT_GRANTED'
      if (isSecret || values.find(name) !== null) return
    }
    absentOtherValues.set(name, clock.now())
    throw notGrantedError()
  }
}

async function* watchValue(
  { find, request }: GrantAccess,
  name: string,
  ...signals: (AbortSignal | undefined)[]
): AsyncGenerator<Buffer, void, void> {
  using joined = joinSignals(...signals)
  const { signal } = joined
  let last: GrantedValue | null = null
  let reading: ReturnType<GrantedSecret['uptake']['watch']> | null = null
  try {
    while (!signal.aborted) {
      const found = find(name)
      // A missing value is requested again. The grant may still exist although the manager has lost its record that
      // this node reads the secret.
      if (found === null) await request(name, signal)
      else if (found.value === last?.value) {
        reading?.took()
        await found.secret.changed.wait(signal)
      } else {
        if (found.secret !== last?.secret) reading = found.secret.uptake.watch(found.id)
        last = found
        yield copyToBuffer(found.value)
      }
    }
  } finally {
    reading?.end()
  }
}

/** A manager may forget a removal a day after the certificate's end. It could then mistake the removal for a restore. */
function toFormerId(former: Pick<NodeCredentials, 'nodeId' | 'notAfter'> | null, now: number): string | undefined {
  if (former === null) return ''
  return now < former.notAfter + TEMPORARY_MARGIN_MS ? former.nodeId : undefined
}

export function createNodeSecretReader({ clock, announce, openSealed }: NodeSecretReaderOptions): NodeSecretReader {
  const readerId = NODE_READER_ID_PREFIX + createId(systemRandom)
  const closed = createSharedAbortController()
  let reports: Worker['secretReports']
  const reporter = createSecretReporter(clock.now, {
    ...createSecretReportQueue(),
    add: (added) => reports?.add(added),
  })
  const values = createGrantedSecretStore({ readerId, reporter, announce })
  const granted = createGrantedNames({ clock, findSpelling: createSpellingLookup(values), closed: closed.signal })
  /** Notifies at each new session and each assignment set. */
  const received = createNotifier()
  const sealed = openSealed?.({
    hasVersion: values.hasVersion,
    deliver: (changes) => {
      values.apply({ kind: 'incremental', appliesTo: '', resultsIn: '', changes })
      received.notify()
    },
    announce,
    clock,
    signal: closed.signal,
  })
  let link: { readonly ask: AskForSecrets; readonly request: (name: string) => Promise<SecretRequestOutcome> } | null =
    null
  let hasAsked = false
  let change: Pick<NodeCredentials, 'nodeId' | 'notAfter'> | null = null
  let lastFailure: Error | undefined

  /** Requests a secret from the manager once. Then waits a short time for the value to arrive, or for a new session. */
  const request = async (name: string, signal: AbortSignal): Promise<void> => {
    signal.throwIfAborted()
    const used = link
    hasAsked ||= used !== null
    // A request never rejects. After an abort, the outcome is empty.
    const outcome = used && (await awaitUnlessAborted(used.request(name), signal).catch(() => null))
    const { refusal = null, failure } = outcome ?? {}
    if (errorCodeOf(refusal) === 'SECRET_NOT_GRANTED') granted.noteRefused(name)
    if (refusal !== null) throw refusal
    lastFailure = failure
    const isOver = (): boolean => link !== used || values.find(name) !== null
    if (isOver()) return
    const refused = sealed?.refusalOf(name)
    if (refused?.isFinal === true) throw refused.error
    using retry = createDeadline(signal, RETRY_PAUSE_MS, clock)
    await received.wait(retry.signal, isOver)
  }

  /** Reports what the new identity has kept, and requests what it has dropped. */
  const requestAgain = (held: readonly { readonly name: string }[]): void => {
    change = null
    reporter.repeat()
    for (const { name } of held) if (values.find(name) === null) request(name, closed.signal).catch(() => undefined)
  }

  const refuseAbsentOtherValue = createOtherValueCheck(values, clock)

  /** Requests a value until it is in memory. */
  const load = async (name: string, signal: AbortSignal): Promise<GrantedValue> => {
    using patience = createDeadline(signal, FIRST_READ_TIMEOUT_MS, clock)
    for (;;) {
      const found = values.find(name)
      if (found !== null) return found
      signal.throwIfAborted()
      if (patience.signal.aborted) throw sealed?.refusalOf(name)?.error ?? managerUnreachableError(lastFailure)
      await request(name, patience.signal)
    }
  }

  const get: AgentSecrets['get'] = async (given, options = {}) => {
    const name = validateNameArgument('node.secrets.get', given, options)
    options.signal?.throwIfAborted()
    let found = values.find(name)
    if (found === null) {
      using joined = joinSignals(closed.signal, options.signal)
      const { signal } = joined
      if (values.find(stripRotationSuffix(name)) !== null) await refuseAbsentOtherValue(name, link?.request, signal)
      else if (await granted.isAbsent(name, signal)) throw notGrantedError()
      found = await load(name, signal)
    }
    found.secret.uptake.read(found.id)
    return copyToBuffer(found.value)
  }

  const grants: NodeSecretReader['grants'] = { find: values.find, load, request, received, reporter, sealed }
  return {
    secrets: {
      get,
      env: createEnvReader({ granted, values, load, received, clock, closed: closed.signal }),
      watch: (name, options = {}) =>
        watchValue(grants, validateNameArgument('node.secrets.watch', name, options), closed.signal, options.signal),
    },
    grants,
    labels: { [NODE_READER_LABEL]: readerId },
    held: values.held,
    values: values.list,
    wrap: (worker) => {
      reports = worker.secretReports
      return {
        ...worker,
        onSession: (ask, askForIdentity, listGranted) => {
          worker.onSession?.(ask, askForIdentity)
          granted.connect(listGranted ?? null)
          link = { ask, request: createBatchingSecretRequester(ask, { readerId, signal: closed.signal }) }
          received.notify()
        },
        applyAssignments: async (set, options) => {
          const held = change === null ? null : values.held()
          const rest = values.apply(sealed === undefined ? set : await sealed.open(set))
          if (held !== null) requestAgain(held)
          received.notify()
          await worker.applyAssignments(rest, options)
        },
      }
    },
    formerId: () => toFormerId(change, clock.now()),
    changeIdentity: (former) => {
      link = null
      change ??= former
      granted.connect(null)
      sealed?.forget()
    },
    close: async (reason) => {
      if (closed.signal.aborted) return
      closed.abort(reason)
      values.close()
      // The node tells the manager that it no longer reads any secret. Otherwise secret rotations would wait for this
      // node until the node restarts or is removed.
      if (hasAsked)
        await awaitFinalReport(async (options) => await link?.ask({ readerId, names: [] }, options).catch(() => null))
    },
  }
}
