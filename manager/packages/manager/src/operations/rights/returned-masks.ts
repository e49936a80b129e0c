import { isDeepStrictEqual } from 'node:util'
import { valuesOfMap } from '@leastwise/base'
import { ClusterError, type ServiceRequest, type TaskDefinitionRequest } from '@leastwise/contract'
import type { ClusterState } from '../../state/cluster-state.ts'
import { findService, type ServiceRecord } from '../../state/parts/tasks/service-list.ts'
import { findSecretOrNull } from '../../state/rights/zone-contents.ts'
import type { Caller } from '../calls/caller-check.ts'
import { toTaskAnswer, toTaskDefinitionAnswer } from '../tasks/task-answer.ts'
import { MASK } from './known-values.ts'
import { maskAnswer } from './mask-answers.ts'

/** The manager's state, and the caller of the present operation. */
interface CallerState {
  readonly state: () => ClusterState
  readonly caller: Pick<Caller, 'sees' | 'show' | 'zone'>
}

type Item = Readonly<Record<string, unknown>>

/** The fields that a request has in common with an answer, and that are masked there. */
const FIELDS = ['audiences', 'command', 'identity', 'image', 'key', 'labels', 'nodeLabels', 'spec']

const isItem = (value: unknown): value is Item => typeof value === 'object' && value !== null

/** Returns each text in these fields as `NAME:TEXT`, with the name of the member that holds it, and each key. */
function textsOf(item: object): ReadonlySet<string> {
  const texts = new Set<string>()
  const members = FIELDS.map((field): readonly [string, unknown] => [field, (item as Item)[field] ?? []])
  // The loop also visits what it appends.
  for (const [holder, value] of members)
    if (!isItem(value)) texts.add(`${holder}:${String(value)}`)
    else if (Array.isArray(value)) for (const one of value) members.push([holder, one])
    else for (const [name, one] of Object.entries(value)) members.push(['', name], [name, one])
  return texts
}

const subtract = (all: Iterable<string>, known: ReadonlySet<string>): readonly string[] =>
  [...all].filter((text) => !known.has(text))

const listMasks = (item: object): readonly string[] => [...textsOf(item)].filter((text) => text.includes(MASK))

const maskedDefinitionError = (): ClusterError =>
  new ClusterError('USAGE', `the request has ${MASK} from an answer in place of a masked value; give the value itself`)

/** An item is found by its content, because the caller may have added, removed or moved others. */
function restoreItems(given: readonly unknown[], stored: readonly unknown[], shown: readonly unknown[]): unknown[] {
  /** The index of each shown item; null if different items look the same. */
  const places = new Map<string, number | null>()
  for (const [at, one] of shown.entries()) {
    const text = JSON.stringify(one)
    const first = places.get(text)
    places.set(text, first === undefined || isDeepStrictEqual(stored[first ?? -1], stored[at]) ? at : null)
  }
  const givenTexts = given.map((one) => JSON.stringify(one))
  const isMoved = given.length !== shown.length || givenTexts.some((text, at) => (places.get(text) ?? at) !== at)
  return given.map((one, at) => {
    const place = places.get(givenTexts[at] ?? '')
    if (place === undefined) return isMoved ? one : restore(one, stored[at], shown[at])
    return place === null ? one : stored[place]
  })
}

/** Replaces each part of `given` that still is as it was shown by the stored part. */
function restore(given: unknown, stored: unknown, shown: unknown): unknown {
  if (stored === shown) return given
  if (isDeepStrictEqual(given, shown)) return stored
  if (!isItem(given) || !isItem(shown) || Array.isArray(given) !== Array.isArray(shown)) return given
  if (Array.isArray(given)) return restoreItems(given, stored as unknown[], shown as unknown as unknown[])
  return Object.fromEntries(
    Object.entries(given).map(([name, one]) => [name, restore(one, (stored as Item)[name], shown[name])]),
  )
}

/**
 * Puts the stored values back into a request that replaces an item, and was made from a masked answer about it. A
 * caller with all rights gets no masks, so its request stays as it is.
 *
 * @param findStored - Returns the item as an answer describes it, or null.
 * @throws ClusterError `USAGE` if a mask would take the place of a value, because the caller has changed its text.
 */
export function restoreMaskedValues<Request extends object>(
  { state, caller }: CallerState,
  request: Request,
  findStored: () => object | null,
): Request {
  const stored = caller.show === undefined || listMasks(request).length === 0 ? null : findStored()
  if (stored === null) return request
  const shown = maskAnswer(state, caller.zone, stored) as Item
  const restored = FIELDS.filter((field) => field in request).map(
    (field) => [field, restore((request as Item)[field], (stored as Item)[field], shown[field])] as const,
  )
  const whole = { ...request, ...Object.fromEntries(restored) }
  const storedTexts = textsOf(stored)
  const lost = subtract(subtract(storedTexts, textsOf(shown)), textsOf({ ...stored, ...whole }))
  if (lost.length > 0 && subtract(listMasks(whole), storedTexts).length > 0) throw maskedDefinitionError()
  return whole
}

const describeService = ({ name, current: { work } }: ServiceRecord) => ({
  name,
  zone: work.zone,
  nodeId: work.nodeId,
  nodeLabels: work.nodeLabels,
  ...toTaskDefinitionAnswer(work),
})

/**
 * Refuses a limited caller's copy of a masked task or service. The request does not name its origin, so the manager
 * cannot know which value is meant. Returns any other request.
 */
export function refuseMaskedCopy<Request extends TaskDefinitionRequest>(
  { state, caller }: CallerState,
  request: Request,
): Request {
  const masks = caller.show === undefined ? [] : listMasks(request)
  if (masks.length === 0) return request
  const { services, tasks } = state()
  const isSameProgram = (work: Pick<TaskDefinitionRequest, 'command' | 'handler'>): boolean =>
    work.handler === request.handler && work.command?.[0] === request.command?.[0]
  const origins = [
    ...[...valuesOfMap(services.byName)]
      .filter(({ name, current }) => isSameProgram(current.work) && caller.sees?.('service', name) !== false)
      .map(describeService),
    ...[...valuesOfMap(tasks.byId)]
      .filter((task) => isSameProgram(task) && caller.sees?.('task', task.id) !== false)
      .map((task) => ({ ...toTaskAnswer(task), message: '' })),
  ]
  for (const origin of origins) {
    const shown = maskAnswer(state, caller.zone, origin) as Item
    const made = new Set(shown === origin ? [] : subtract(listMasks(shown), textsOf(origin)))
    if (masks.some((text) => made.has(text))) throw maskedDefinitionError()
  }
  return request
}

/** Returns the request for a service without the masks that came from an answer. @throws ClusterError `USAGE` */
export function unmaskService(store: CallerState, request: ServiceRequest): ServiceRequest {
  const whole = restoreMaskedValues(store, request, () => {
    const service = findService(store.state().services, request.name)
    return service && describeService(service)
  })
  return refuseMaskedCopy(store, whole)
}

/** Returns the request for a secret without the masks that came from an answer. @throws ClusterError `USAGE` */
export const unmaskSecret = <Request extends { readonly name: string }>(
  store: CallerState,
  request: Request,
): Request => restoreMaskedValues(store, request, () => findSecretOrNull(store.state(), request.name))
