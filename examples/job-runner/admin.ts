// The administrator's command. Only its first run needs JOIN_TOKEN.

import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { openIdentity } from 'leastwise/identity/node'
import { type Body, createClient, describeError } from './http.ts'
import type { Job } from './jobs.ts'
import type { Worker } from './presence.ts'

const USAGE = `commands:
  token ZONE                       create a join token for one worker
  secret ZONE NAME                 set a secret to the standard input
  submit ZONE COMMAND [SECRET...]  submit a job, and print its id
  output JOB                       wait for a job, and print its output
  workers                          list the workers
  remove NODE                      evict a worker`
const MONTH_MS = 30 * 86_400_000

const { SERVER_URL: url = 'https://127.0.0.1:8443', JOIN_TOKEN: token } = process.env

/** Only one process can have the identity open. So each call closes it, and other commands get their turn. */
async function call<Answer>(path: string, body?: Body): Promise<Answer> {
  const identity = await openIdentity({ directory: 'data/admin', waitForDirectoryMs: 30_000, url, token })
  try {
    // The identity closes too soon to renew its certificate in the background.
    if (identity.expiresAt - Date.now() < MONTH_MS) await identity.renewNow()
    return await createClient(identity, url)<Answer>(path, body)
  } finally {
    await identity.close()
  }
}

const commands: Record<string, (args: string[]) => Promise<void>> = {
  async token([zone]) {
    const created = await call<{ token: string }>('/token', { zone })
    console.log(created.token)
  },
  async secret([zone, name]) {
    // An argument would show the value to each user of this machine.
    const input = await text(process.stdin)
    await call('/secret', { zone, name, value: input.replace(/\r?\n$/, '') })
  },
  async submit([zone, command, ...secretNames]) {
    const job = await call<Job>('/submit', { zone, command, secretNames })
    console.log(job.id)
  },
  async output([id]) {
    let job = await call<Job>('/job', { id })
    while (!job.result) {
      await sleep(500)
      job = await call<Job>('/job', { id })
    }
    // A worker must not send control codes to your terminal.
    process.stdout.write(job.result.output.replace(/(?![\n\t])\p{Cc}/gu, ''))
    process.exitCode = job.result.exitCode ?? 1
  },
  async workers() {
    for (const { nodeId, zone, state } of await call<Worker[]>('/workers')) console.log(nodeId, zone, state)
  },
  async remove([nodeId]) {
    await call('/remove', { nodeId })
  },
}

const [name = '', ...args] = process.argv.slice(2)
try {
  const command = Object.hasOwn(commands, name) && commands[name]
  if (!command) throw new Error(USAGE)
  await command(args)
} catch (error) {
  console.error(describeError(error))
  process.exitCode = 1
}
