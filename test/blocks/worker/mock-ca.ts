import { SECRETS_LINK, type SecretsLink } from '@leastwise/protocol/links/block-links.ts'
import { LIST_WATCH, type ListWatch } from '@leastwise/protocol/links/list-watch.ts'
import { type BlockEvent, memoryStore } from 'leastwise/identity/node'
import { createManualClock } from 'leastwise/secrets/node'
import { onTestFinished, vi } from 'vitest'
import { openSecrets } from '../../../blocks/server/src/open-secrets.ts'
import { decodeAnswer } from '../../../packages/secrets/src/wire/answer.ts'
import { newKey } from '../storage/state/support.ts'
import { mockListWatch } from './mock-links.ts'
import { readAnswer } from './support.ts'

/** A CA that has each node until the test says otherwise. The node `pay-1` is in the zone `pay`. */
function mockCa(more: Partial<ListWatch>) {
  const [evicted, missing, followers] = [new Set<string>(), new Set<string>(), new Set<() => void>()]
  const node: ListWatch['node'] = (nodeId) =>
    evicted.has(nodeId) || missing.has(nodeId) ? null : { zone: /^\w+(?=-)/.exec(nodeId)?.[0] }
  const watch = mockListWatch({
    number: () => evicted.size,
    isEvicted: (nodeId) => evicted.has(nodeId),
    follow: (call) => (followers.add(call), () => void followers.delete(call)),
    node,
    ...more,
  })
  const evict = (nodeId: string): void => {
    evicted.add(nodeId)
    for (const call of followers) call()
  }
  const ca = {
    clusterId: 'c',
    node: vi.fn(async (id: string) => node(id)),
    evictions: async () => '',
    [LIST_WATCH]: watch,
  }
  return { ca, evict, missing }
}

/** Opens secrets with the value `one` for `db`, a manual clock, and a store that is rarely polled. */
export async function openBesideMockCa(more: Partial<ListWatch> = {}) {
  const [mock, memory, clock] = [mockCa(more), memoryStore(), createManualClock({ now: 1000 })]
  const [read, append] = [vi.fn(memory.read), vi.fn(memory.append)]
  const onEvent = vi.fn<(event: BlockEvent) => unknown>()
  const store = { ...memory, read, append, pollMs: 60_000 }
  const open = async () => {
    const opened = await openSecrets({ store, unlockKey: newKey('A'), ca: mock.ca, clock, onEvent })
    onTestFinished(opened.close)
    return opened
  }
  const secrets = await open()
  await secrets.put('db', 'one')
  onEvent.mockClear()
  const send = async (nodeId: string, message = {}, signal = new AbortController().signal) =>
    await (Reflect.get(secrets, SECRETS_LINK) as SecretsLink).answer(nodeId, message, signal, '10.0.0.7')
  return {
    ...{ ...mock, clock, read, append, onEvent, open, secrets, send },
    poll: async (...given: Parameters<typeof send>) => readAnswer(await send(...given), { nodeId: given[0] }),
    grant: async (taskId: string, nodeId: string) => await secrets.grant({ taskId, nodeId, files: { key: 'db' } }),
    granted: async () => (await secrets.grants()).map(({ taskId }) => taskId),
    /** Returns the ids of a node's grants, in the order of their tasks. */
    grantIds: async (nodeId: string) =>
      (decodeAnswer(await send(nodeId), nodeId).set?.changes ?? []).flatMap(({ item }) =>
        'task' in item ? [item.task.id] : [],
      ),
    /** Returns the events of one kind, without their time and kind. */
    all: (kind: BlockEvent['event']) =>
      onEvent.mock.calls.flatMap(([{ at: _, event, ...facts }]) => (event === kind ? [facts] : [])),
  }
}
