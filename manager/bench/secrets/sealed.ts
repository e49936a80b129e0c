import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { diskDirectory } from '@leastwise/bench/disk-directory'
import { type Contestant, type Effort, race, ratio, summarize } from '@leastwise/bench/harness'
import type { Area, Row } from '@leastwise/bench/row'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { clearWrapper } from 'leastwise/raftlog'
import { createPublisher } from 'leastwise/trust/node'

const VALUE = 'amber'
/** The bench never opens a value with the rescue key, so it needs only a public key. */
const RESCUE = 'age1nla7snh0p4tf09j7mmwuhtnxzc7nf4c23p3punprgakfmd5emqps2s0gs9'
/** A round is this many times as long as in other areas, because one task takes milliseconds. */
const LONGER_ROUNDS = 4

async function* compare(directory: string, effort: Effort): AsyncGenerator<Row, void, void> {
  const publisher = await createPublisher({ directory: join(directory, 'trust'), wrapper: clearWrapper })
  await publisher.createZone({ zone: 'pay', rescue: RESCUE })
  const readerKey = await publisher.addReader({ zone: 'pay', name: 'pool' })
  const file = await publisher.seal({ zone: 'pay', name: 'sealed', value: VALUE })
  await publisher.sign({
    sealed: { handler: 'sealed', zone: 'pay', sealed: { key: 'sealed' } },
    plain: { handler: 'plain', secrets: { key: 'plain' } },
  })
  await using manager = await openManager({
    directory: join(directory, 'manager'),
    listen: '127.0.0.1:0',
    trustPublic: join(directory, 'trust', 'public'),
  })
  await manager.secrets.create({ name: 'sealed', sealed: file, zone: 'pay' })
  await manager.secrets.create({ name: 'plain', value: VALUE })
  const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })
  const managers = [manager.address]
  await using agent = await openAgent({ directory: join(directory, 'agent'), managers, token, readerKey })
  const contestants = ['sealed', 'plain'].map((name): Contestant => {
    agent.run(name, (task) => ({ exitCode: String(task.secret('key')) === VALUE ? 0 : 1 }))
    const run = async (): Promise<void> => {
      const { id } = await manager.tasks.create({ nodeId: agent.id, handler: name, secrets: { key: name } })
      const { state, message } = await manager.tasks.ended(id)
      if (state !== 'complete') throw new Error(`a task with the secret ${name} is ${state}: ${message}`)
    }
    return { name, units: 1, run }
  })
  const [sealed, plain] = await race(contestants, {
    ...effort,
    sliceMs: LONGER_ROUNDS * effort.sliceMs,
    warmUpMs: LONGER_ROUNDS * effort.warmUpMs,
  })
  const [ms, plainMs] = [sealed!, plain!].map(({ rates }) => 1000 / summarize(rates).median)
  const { median: value, spread } = ratio(plain!, sealed!)
  const job = `a signed task with a sealed secret, ${ms!.toFixed(1)} ms`
  yield { job, versus: `with a plain secret, ${plainMs!.toFixed(1)} ms`, value, spread, median: ms!, unit: 'of it' }
}

/** What sealing adds to a task. The manager and the agent are in this process. */
export const sealed: Area = async function* (effort) {
  const directory = diskDirectory()
  try {
    yield* compare(directory, effort)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}
