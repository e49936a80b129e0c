import { cpSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { walkLiveDirectory } from '@leastwise/examples/sdk-demo/live-directory'
import { callManager, type TaskAnswer } from 'leastwise/operator'
import { operate } from './processes.ts'
import type { Scene } from './scene.ts'
import { carrySealedSecret } from './sealed-secret.ts'
import { createSecret, waitForEnd } from './step-4-deliver.ts'

const HELLO = ['/bin/echo', 'hello']
const OLD = ['/bin/echo', 'old']
const PARIS = ['/bin/echo', 'for Paris alone']

/** A manager whose certificate the CA has made, and whose key no operator has signed for. Gives its address. */
async function secondManager({ cluster, managers: [joined], managerId }: Scene): Promise<string> {
  if (joined !== undefined) return String((await joined.process.wait('ready'))['address'])
  // All that the first one has on its disk, and with it the key of the CA.
  const stolen = cluster.dataOf('stolen')
  walkLiveDirectory(() =>
    cpSync(cluster.managerData, stolen, { recursive: true, filter: (path) => !path.endsWith('.sock') }),
  )
  const { address } = await cluster.startManager('127.0.0.1:0', stolen).wait('ready')
  await cluster.operator(['node', 'renew', managerId], '', stolen)
  return String(address)
}

/** Whoever has key, memory and disk of a manager, and the key of the CA, meets a worker that asks its operators. */
export async function contain(scene: Scene): Promise<void> {
  const { stage, cluster, address, workerToken } = scene
  const trust = cluster.dataOf('trust')
  const source = join(trust, 'public')
  const operators = async (command: string, ...words: readonly string[]): Promise<void> => {
    const { exitCode } = await operate(['trust', command, trust, ...words])
    if (exitCode !== 0) throw new Error(`trust ${command} failed`)
  }
  const { key } = await cluster.operator<{ readonly key: string }>(['node', 'pin'])
  const policy = cluster.dataOf('policy.json')
  const signers = ['targets']
  writeFileSync(
    policy,
    JSON.stringify({ rules: [{ names: ['paris-*'], signers, zones: ['paris'] }, { signers }], managers: [key] }),
  )
  await operators('init')
  await operators('policy', policy)
  await operators('sign', 'greet', '--', ...HELLO)
  await operators('sign', 'old', '--', ...OLD)
  await operators('sign', 'paris-report', '--', ...PARIS)
  const asking = ['--trust-root', join(source, 'root.json'), '--trust-source', source, '--trust-zone', 'oslo']
  const worker = await cluster.startWorker('worker-4', address, workerToken, asking)
  await createSecret(scene, 'ledger')

  const ask = async (path: string, body: object): Promise<TaskAnswer> =>
    await callManager(cluster.managerData, { path, body })
  const outcome = async (command: readonly string[], ...secrets: readonly string[]): Promise<string> => {
    const { id } = await ask('task/run', { node: worker.nodeId, command, secrets })
    const { state, message } = await waitForEnd(scene, id)
    return state === 'rejected' ? (message.match(/[A-Z]+(?:_[A-Z]+)+/g) ?? []).slice(1).join(' ') : state
  }
  stage.check(
    'a worker that asks its operators runs what they have signed',
    (await outcome(HELLO)) === 'complete' && (await outcome(OLD)) === 'complete',
  )
  stage.refused('work that nobody signed', await outcome(['/bin/cat', '/etc/passwd']), ['NOT_SIGNED'])
  stage.refused('signed work with another argument', await outcome([...HELLO, 'more']), ['NOT_SIGNED'])
  stage.refused('signed work with a secret that it was not signed with', await outcome(HELLO, 'source=ledger'), [
    'NOT_PERMITTED',
  ])
  stage.refused('work of another zone', await outcome(PARIS), ['OTHER_ZONE'])

  const [before, after] = [cluster.dataOf('before'), cluster.dataOf('after')]
  cpSync(source, before, { recursive: true })
  await operators('revoke', 'old')
  stage.refused('work that was taken back', await outcome(OLD), ['NOT_SIGNED'])
  renameSync(source, after)
  renameSync(before, source)
  stage.refused('the same with the signatures of before', await outcome(OLD), ['NOT_SIGNED METADATA_ROLLED_BACK'])
  rmSync(source, { recursive: true })
  renameSync(after, source)

  await carrySealedSecret(scene, trust)

  const second = await secondManager(scene)
  const victim = ['--data', cluster.dataOf('victim'), '--token-file', cluster.tokenFile(workerToken), ...asking]
  const { answer } = await operate(['worker', '--join', second, ...victim])
  const code = (answer as { readonly error?: { readonly code: string } } | null)?.error?.code
  stage.refused('another manager, with a certificate of the CA', code ?? 'nothing was refused', ['MANAGER_UNSIGNED'])
  await worker.process.end()
}
