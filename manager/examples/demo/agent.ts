// A worker as a program that embeds an agent. It needs no tmpfs, because its tasks are functions that get values.
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { openAgent } from 'leastwise/agent'
import { PATIENCE_MS } from './wait-until.ts'

const announce = (event: object): void => void process.stdout.write(`${JSON.stringify({ at: Date.now(), ...event })}\n`)

const [directory = '', address = ''] = process.argv.slice(2)
const agent = await openAgent({
  directory,
  managers: [address],
  token: process.env['JOIN_TOKEN'] ?? '',
  waitForManagerMs: PATIENCE_MS,
  onEvent: announce,
})

const values: Buffer[] = []
agent.run('hold', async (task, { signal }) => {
  const value = task.secret('password')
  values.push(value)
  announce({ event: 'holding', taskId: task.id, sha256: createHash('sha256').update(value).digest('hex') })
  if (!signal.aborted) await once(signal, 'abort')
})
announce({ event: 'registered' })

await agent.closed
announce({ event: 'agent-closed', isWiped: values.every((value) => value.every((byte) => byte === 0)) })
