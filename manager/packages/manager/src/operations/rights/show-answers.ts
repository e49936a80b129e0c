import {
  type AnyOperation,
  awaitService,
  ClusterError,
  errorCodeOf,
  type ListPage,
  type OperatorRights,
  readMetrics,
  readStatus,
  signAudit,
  signReceipts,
  toPublicError,
} from '@leastwise/contract'
import type { SecretsError } from '@leastwise/secrets/errors.ts'
import type { ClusterState } from '../../state/cluster-state.ts'
import { wordingOfError } from '../../state/wording/error-wording.ts'
import type { Caller } from '../calls/caller-check.ts'
import { maskAnswer } from './mask-answers.ts'
import { OWN_ZONE_ANSWERS } from './own-zone-answers.ts'
import { each, type Shape } from './shapes.ts'
import { hideOtherZones, sees } from './zone-sight.ts'

/** A mask would break the signature of an export. The metrics have only names and numbers. */
const UNMASKED: ReadonlySet<unknown> = new Set([readMetrics, signAudit, signReceipts])

/** Returns the texts of a request, without the values of secrets. */
const listGivenWords = (input: object): string =>
  JSON.stringify(Object.values(input).filter((value) => !(value instanceof Uint8Array)))

/** Returns the functions through which a limited caller gets each answer and each error. */
export function createAnswerFilter(
  { zone, ownZoneOnly, publishOnly }: OperatorRights,
  readState: () => ClusterState,
): Pick<Caller, 'sees' | 'show' | 'showError'> {
  const hidesOthers = ownZoneOnly === true && zone !== undefined
  const narrow = ({ form, path }: AnyOperation, answer: unknown): unknown => {
    if (publishOnly === true && path === readStatus.path) return { ...(answer as object), conditions: undefined }
    if (!hidesOthers) return answer
    const [view, shape = () => undefined] = [
      { state: readState(), zone },
      OWN_ZONE_ANSWERS[path] as Shape<unknown> | undefined,
    ]
    if (form === 'list') {
      if (Array.isArray(answer)) return each(shape)(answer, view)
      const { items, next } = answer as ListPage<unknown>
      return { items: each(shape)(items, view), next }
    }
    const shown = shape(answer, view)
    if (shown !== undefined || (form === 'stream' && path !== awaitService.path)) return shown
    throw new ClusterError('NOT_FOUND', 'the item was removed during the call; look at its list')
  }
  return {
    ...(hidesOthers && { sees: (kind, id) => sees({ state: readState(), zone }, kind, id) }),
    show: (operation, answer, input) => {
      const shown = narrow(operation, answer)
      if (UNMASKED.has(operation)) return shown
      if (operation.needs !== 'zone') return maskAnswer(readState, zone, shown)
      return maskAnswer(readState, zone, shown, { given: listGivenWords(input ?? {}) })
    },
    showError: (operation, input, error) => {
      const code = errorCodeOf(error)
      if (code === null || !(error instanceof Error)) return error
      const view = hidesOthers ? { state: readState(), zone } : null
      // The message of any other error, such as the caller's reason for an abort, is not the manager's.
      const isPublic = toPublicError(error).code === code
      let message = view !== null && isPublic ? hideOtherZones(view, wordingOfError(error)) : error.message
      // Only this error quotes a task.
      if (operation === awaitService && code === 'SERVICE_UPDATE_STOPPED') {
        const { name } = input as { readonly name: string }
        const isOwn = zone !== undefined && sees({ state: readState(), zone }, 'service', name)
        message = (maskAnswer(readState, zone, { message }, isOwn ? { given: '' } : undefined) as Error).message
      }
      if (message === error.message) return error
      const { taskIds = [] } = error as Partial<SecretsError>
      const facts = { taskIds: taskIds.filter((id) => view === null || sees(view, 'task', id)) }
      return Reflect.construct(error.constructor, [code, message, facts]) as Error
    },
  }
}
