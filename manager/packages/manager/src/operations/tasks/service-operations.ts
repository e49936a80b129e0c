import { createDeadline, valuesOfMap } from '@leastwise/base'
import {
  applyService,
  awaitService,
  ClusterError,
  createService,
  forgetServiceVolume,
  inspectService,
  listServices,
  removeService,
  restartService,
  rollBackService,
  type ServiceAnswer,
  type ServiceDetails,
  type ServiceRequest,
  updateService,
} from '@leastwise/contract'
import { findNode } from '../../nodes/find-node.ts'
import { buildTaskRemovalCommands } from '../../services/copy-commands.ts'
import {
  buildServiceDefinitionCommands,
  buildServiceRemovalCommands,
  buildServiceRestartCommand,
  buildServiceRollbackCommand,
  isSameService,
  mergeServiceRequest,
  type ParsedService,
  parseServiceRequest,
  requireService,
} from '../../services/define-service.ts'
import { listNewerCopiesWithoutSlot } from '../../services/newer-copies.ts'
import { buildForgetVolumeCommand } from '../../services/service-volumes.ts'
import type { ClusterCommand, ClusterState } from '../../state/cluster-state.ts'
import { findService } from '../../state/parts/tasks/service-list.ts'
import { wordedError } from '../../state/wording/error-wording.ts'
import { say, verbatim } from '../../state/wording/wording.ts'
import { prepareTaskKeys } from '../../tasks/identities/change-task-keys.ts'
import { defineHandler, type OperationHandler } from '../handler.ts'
import { answerListRequest } from '../lists.ts'
import type { OperationContext } from '../operation-context.ts'
import { unmaskService } from '../rights/returned-masks.ts'
import { toServiceAnswer, toServiceDetails } from './service-answer.ts'

const SERVICE_STATES: readonly ServiceAnswer['state'][] = [
  'changing',
  'settled',
  'update-stopped',
  'updating',
  'waiting',
]

/**
 * The interval at which a waiting call checks the service again. Polling is needed for a CLI command that opens the
 * replicas' database directly. That process does not manage services, so it gets no change notifications.
 */
const POLL_INTERVAL_MS = 1000

async function waitUntilServiceSettled(
  context: OperationContext,
  name: string,
  signal: AbortSignal,
): Promise<ServiceDetails> {
  const { store, reconciler } = context
  for (;;) {
    signal.throwIfAborted()
    const service = requireService(store.state(), name)
    const { state, reason = say`` } = reconciler.describe(service)
    if (state === 'settled') return toServiceDetails(context, service)
    if (state === 'update-stopped')
      throw wordedError(
        ClusterError,
        'SERVICE_UPDATE_STOPPED',
        say`the update of ${verbatim(name)} has stopped (${reason}); change the service again, restart it, or roll it back`,
      )
    using deadline = createDeadline(signal, POLL_INTERVAL_MS, context)
    await reconciler.untilChange(name, deadline.signal)
  }
}

export function createServiceHandlers(context: OperationContext): readonly OperationHandler[] {
  const { store, presence, reconciler, now } = context
  const change = async (name: string, plan: (state: ClusterState) => readonly ClusterCommand[]) => {
    const state = await store.commit((before) => {
      const commands = plan(before)
      // The operator's change decides about the copies that a restore has left without a slot.
      const newer = commands.length === 0 ? [] : listNewerCopiesWithoutSlot(before, name)
      return [...buildTaskRemovalCommands(before, newer, now()), ...commands]
    })
    return toServiceAnswer(context, findService(store.state().services, name) ?? requireService(state, name))
  }
  const parse = async ({ nodeId: given, ...request }: ServiceRequest): Promise<ParsedService> => {
    await prepareTaskKeys(context, request)
    if (given === undefined) return await parseServiceRequest(request)
    // If the request names the node that the service already has, the node is not looked up. So the service can still
    // be changed or applied again after that node was removed.
    const isPresent = findService(store.state().services, request.name)?.current.work.nodeId === given
    const { nodeId } = isPresent ? { nodeId: given } : findNode(store.state(), given, { role: 'worker', presence })
    return await parseServiceRequest({ ...request, nodeId })
  }
  return [
    defineHandler(applyService, async (request) => {
      const wanted = await parse(unmaskService(store, request))
      return await change(wanted.name, (state) => buildServiceDefinitionCommands(state, wanted, now()))
    }),
    defineHandler(createService, async (request) => {
      const wanted = await parse(unmaskService(store, request))
      return await change(wanted.name, (state) => {
        const service = findService(state.services, wanted.name)
        if (service !== null && !isSameService(service, wanted))
          throw new ClusterError(
            'SERVICE_EXISTS',
            'a service with this name exists, and differs; change it with service update, or add --replace',
          )
        return buildServiceDefinitionCommands(state, wanted, now())
      })
    }),
    defineHandler(updateService, async (changes) => {
      const { name } = changes
      if (findService(store.state().services, name) === null) await store.fence?.()
      // The changes are merged with the stored service and parsed before the commit. If the service has changed by the
      // time of the commit, the loop repeats these steps.
      for (;;) {
        const before = requireService(store.state(), name)
        const wanted = await parse(unmaskService(store, mergeServiceRequest(before, changes)))
        const outcome = { isCurrent: false }
        const answer = await change(name, (state) => {
          outcome.isCurrent = requireService(state, name).request === before.request
          return outcome.isCurrent ? buildServiceDefinitionCommands(state, wanted, now()) : []
        })
        if (outcome.isCurrent) return answer
      }
    }),
    defineHandler(
      restartService,
      async ({ name }) =>
        await change(name, (state) => [buildServiceRestartCommand(state, requireService(state, name), now())]),
    ),
    defineHandler(
      rollBackService,
      async ({ name }) =>
        await change(name, (state) => [buildServiceRollbackCommand(state, requireService(state, name), now())]),
    ),
    defineHandler(forgetServiceVolume, async ({ name, nodeId }) => {
      await store.commit((state) => [buildForgetVolumeCommand(state, presence, name, nodeId)])
      return { id: name }
    }),
    defineHandler(listServices, (input) =>
      answerListRequest(input, {
        items: valuesOfMap(store.state().services.byName),
        keyOf: ({ name }) => name,
        answerOf: (service) => toServiceAnswer(context, service),
        filters: {
          name: ({ name }, value) => name.includes(value),
          secret: ({ current: { secretIds, work } }, value) =>
            secretIds.includes(value) || work.references.some(({ source, from }) => (from ?? source) === value),
          state: { values: SERVICE_STATES, of: (service) => reconciler.describe(service).state },
          zone: ({ current }, value) => current.work.zone === value,
        },
      }),
    ),
    defineHandler(inspectService, ({ name }) => toServiceDetails(context, requireService(store.state(), name))),
    defineHandler(
      awaitService,
      ({ name }) =>
        async function* (signal) {
          yield await waitUntilServiceSettled(context, name, signal)
        },
    ),
    defineHandler(removeService, async ({ name }) => {
      await store.commit((state) => buildServiceRemovalCommands(state, name, now()))
      return { id: name }
    }),
  ]
}
