import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createCsr } from '@leastwise/identity'
import { type Ca, createNodeKey, type Identity, memoryStore, openCa, openIdentity } from '@leastwise/identity/node'
import { openSecrets, type ReceivedTask, type ReceiveSecretsOptions, receiveSecrets } from '@leastwise/secrets/node'
import { generateUnlockKey } from '@leastwise/tokens/node'
import { onTestFinished } from 'vitest'
import { decodeAnswer } from '../../../packages/secrets/src/node/blocks/answer.ts'
import { closedAtEnd } from '../../identity/blocks/support.ts'
import { testStore } from '../../support/test-store.ts'
import { until } from '../../support/until.ts'

let count = 0
const newNodeId = (): string => String((count += 1)).padStart(25, 'n')

/** Adds a node to the CA, and returns what `peerOf` would. */
export async function addNode(ca: Ca, zone?: string) {
  const nodeId = newNodeId()
  await ca.sign(await createCsr(createNodeKey()), { nodeId, role: 'worker', ...(zone === undefined ? {} : { zone }) })
  return { nodeId, clusterId: ca.clusterId }
}

/** Opens the identity of a worker that calls the CA directly. */
export async function openWorkerIdentity(ca: () => Ca): Promise<Identity> {
  const grant = { nodeId: newNodeId(), role: 'worker' } as const
  const sign = async (csr: string): Promise<string> => await ca().sign(csr, grant)
  const calls = { join: sign, renew: sign, onRenewalFailed: () => undefined }
  return closedAtEnd(await openIdentity({ store: memoryStore(), trustBundle: ca().trustBundle, ...calls }))
}

/** Opens a CA and its secrets in one store. `open` opens a further manager. */
export async function openCluster(more: Pick<ReceiveSecretsOptions, 'clock'> = {}) {
  const [table, unlockKey] = [testStore(), generateUnlockKey()]
  const open = async () => {
    const ca = closedAtEnd(await openCa({ store: table.store, unlockKey, ...more }))
    return { ca, secrets: closedAtEnd(await openSecrets({ store: table.store, unlockKey, ca, ...more })) }
  }
  return { table, unlockKey, open, ...(await open()) }
}

/** Returns the tag of an answer, and the content of each file by task. */
export function readAnswer(text: string, { nodeId }: { readonly nodeId: string }) {
  const { tag, set } = decodeAnswer(text, nodeId)
  const items = set?.changes.map(({ item }) => item) ?? []
  const values = new Map(
    items.flatMap((item) => ('secret' in item ? [[item.secret.id, item.secret.value] as const] : [])),
  )
  const textOf = (id: string) => values.get(id)?.expose((bytes) => Buffer.from(bytes).toString())
  const tasks = items
    .flatMap((item) => ('task' in item ? [item.task] : []))
    .map(({ taskId, references }) => [
      taskId,
      Object.fromEntries(references.map((one) => [one.target, textOf(one.secretId)])),
    ])
  return { tag: tag ?? '', values: values.size, tasks: set && (Object.fromEntries(tasks) as Record<string, object>) }
}

/** Starts `receiveSecrets`. By default, each task runs until its signal aborts. */
export function startReceiver(
  options: Pick<ReceiveSecretsOptions, 'ask' | 'identity'> & Partial<ReceiveSecretsOptions>,
) {
  const [runs, errors, stop] = [[] as ReceivedTask[], [] as (Error & { code?: string })[], new AbortController()]
  const ended = receiveSecrets({
    onError: (error) => void errors.push(error),
    signal: stop.signal,
    ...options,
    run: async (task) => {
      runs.push(task)
      await (options.run === undefined ? once(task.signal, 'abort') : options.run(task))
    },
  })
  const settled = Promise.allSettled([ended])
  onTestFinished(async () => {
    stop.abort()
    await settled
  })
  const started = async (at: number): Promise<ReceivedTask> =>
    await until(`the run number ${at}`, () => runs[at] ?? null)
  return { runs, errors, stop, ended, started }
}

export const fileOf = ({ directory }: ReceivedTask, name: string): string =>
  readFileSync(`${directory}/${name}`, 'utf8')
