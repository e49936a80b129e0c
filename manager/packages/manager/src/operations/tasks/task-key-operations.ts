import { readOidcDocuments, readTaskCa, rotateTaskKeys, type TaskKeysAnswer } from '@leastwise/contract'
import { listTaskKeySets, type TaskKeyRing } from '../../state/parts/identity/task-keys.ts'
import { ensureTaskKeys, rotateTaskKeyRing } from '../../tasks/identities/change-task-keys.ts'
import { formatOidcDocuments } from '../../tasks/identities/discovery.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import type { OperationContext } from '../operation-context.ts'

const toTaskKeysAnswer = ({ former, current, next }: TaskKeyRing): TaskKeysAnswer => ({
  former: former?.id ?? null,
  current: current.id,
  next: next.id,
})

/** Publishes and rotates the keys that sign the identities of tasks. */
export const createTaskKeyHandlers = (context: OperationContext): readonly OperationHandler[] => [
  defineHandler(readOidcDocuments, () => formatOidcDocuments(context.store.state())),
  defineHandler(rotateTaskKeys, async (options) => toTaskKeysAnswer(await rotateTaskKeyRing(context, options))),
  defineHandler(readTaskCa, async () => {
    const ring = await ensureTaskKeys(context)
    const certificates = listTaskKeySets(ring).map(({ caCertificate }) => caCertificate)
    return { ...toTaskKeysAnswer(ring), pem: certificates.join('') }
  }),
]
