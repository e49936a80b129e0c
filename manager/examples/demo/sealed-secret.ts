import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { callManager, type TaskAnswer } from 'leastwise/operator'
import { memoryHolds } from './process-memory.ts'
import { operate } from './processes.ts'
import type { Scene } from './scene.ts'
import { waitForEnd } from './step-4-deliver.ts'

/** The demo needs no rescue, so the private half of this key was not kept. Make your own with `age-keygen`. */
const RESCUE_KEY = 'age1nla7snh0p4tf09j7mmwuhtnxzc7nf4c23p3punprgakfmd5emqps2s0gs9'
/** Prints the secret in hex, which no mask would hide, and succeeds only if it has the size of the opened value. */
const PRINT = ['/bin/sh', '-c', 'cd "$LEASTWISE_SECRETS_DIR"; od -An -tx1 card; test "$(wc -c < card)" -eq 48']

/** The manager carries a secret that it can neither read nor replace. `trust` is the operators' directory. */
export async function carrySealedSecret(
  { stage, cluster, address, manager, needles }: Scene,
  trust: string,
): Promise<void> {
  await operate(['trust', 'zone', trust, 'pay', '--rescue', RESCUE_KEY])
  const { answer } = await operate(['trust', 'reader', 'add', trust, 'pay', 'pool-1'])
  const keyFile = cluster.dataOf('pay.key')
  writeFileSync(keyFile, (answer as { readonly readerKey: string }).readerKey, { mode: 0o600 })
  await operate(['trust', 'sign', trust, 'bill', '--zone', 'pay', '--sealed', 'card', '--', ...PRINT])
  const seal = ['secret', 'seal', 'card', '--trust', trust, '--zone', 'pay']
  await cluster.operator(seal, 'the former value')
  const formerFile = readFileSync(join(trust, 'sealed/pay/card.age'))
  const value = Buffer.from(randomBytes(24).toString('hex'))
  needles.push({ name: 'the sealed value', bytes: value })
  await cluster.operator(seal, value)

  const { token } = await cluster.operator<{ readonly token: string }>(['token', 'create', 'worker', '--zone', 'pay'])
  const flags = ['--reader-key-file', keyFile, '--trust-source', join(trust, 'public')]
  const worker = await cluster.startWorker('worker-5', address, token, flags)
  const run = async (): Promise<TaskAnswer> =>
    await cluster.operator(['task', 'run', '--zone', 'pay', '--secret', 'card', '--', ...PRINT])
  if (worker.process.announced.some(({ event }) => event === 'programs-unavailable')) {
    stage.fact('sealed secret', 'this machine cannot isolate tasks, so a worker with a reader key starts no program')
  } else {
    const { id } = await run()
    const { state } = await waitForEnd({ cluster }, id)
    stage.check('a signed task gets a sealed secret', state === 'complete')
    const output = JSON.stringify(await cluster.operator(['task', 'logs', id]))
    stage.check('its output stays at the worker', output.includes('stays at its node'))

    const query = { secret: 'card', isSealed: 'true' }
    await callManager(cluster.managerData, { path: 'secret/update', query, body: formerFile })
    const refusedTask = await run()
    const { code } = await worker.process.wait('secret-refused', ({ reason }) => reason === 'not-signed')
    stage.refused('the former sealed value', String(code), ['SEALED_VALUE_REFUSED'])
    await cluster.operator(['task', 'rm', refusedTask.id])
  }
  const isHeld = manager === null ? null : memoryHolds(manager.pid, value)
  if (isHeld !== null) stage.check("the sealed value is not in the manager's memory", !isHeld)
  await worker.process.end()
}
