import { HANDLER_LABEL, SEALED_LABEL } from '@leastwise/contract'
import { Secret } from 'leastwise/secrets'
import type { Task } from 'leastwise/swarm'
import { TrustError } from 'leastwise/trust'
import { describe, expect, it } from 'vitest'
import { manualClock } from '../../../../test/support/manual-clock.ts'
import { identityFileIdAt } from '../../../packages/agent/src/identities/identity-files.ts'
import { createSealedLauncher } from '../../../packages/agent/src/sealed/sealed-launch.ts'
import type { LaunchOptions, TaskLaunchInputs } from '../../../packages/agent/src/tasks/deliver-and-start.ts'
import { createHandlerRegistry } from '../../../packages/agent/src/tasks/handlers/handler-registry.ts'
import type { AgentTask } from '../../../packages/agent/src/tasks/handlers/task-handler.ts'

const ignore = (): void => undefined

/**
 * Launches a function with the sealed secret `db` and the plain secret `url`. `ended` gives the values that it has read.
 *
 * @param signedAfterMs - When the signature of the sealed value reaches the node.
 */
function launch(ids: { readonly db: string; readonly url: string }, signedAfterMs = 0) {
  const [clock, handlers, read] = [manualClock(0), createHandlerRegistry(), [] as string[]]
  handlers.add('bill', (task: AgentTask) => void read.push(String(task.secret('db')), String(task.secret('url'))))
  const access = { uid: '', gid: '', mode: 0o400 }
  const secrets = Object.entries(ids).map(([name, secretId]) => ({
    secretId,
    secretName: name,
    target: name,
    ...access,
  }))
  const labels = { [HANDLER_LABEL]: 'bill', [SEALED_LABEL]: '["db"]' }
  const task = { id: 't1', container: { image: '', command: [], args: [], labels, secrets } } as unknown as Task
  const reporter = { held: ignore, taken: ignore, refused: ignore }
  const options = { mount: {}, handlers, echo: null, announce: ignore, reporter, clock } as unknown as LaunchOptions
  const inputs: TaskLaunchInputs = {
    reader: { read: async () => Secret.copyOf(Buffer.from('as sent')) },
    programs: null,
    versions: () => new Map(),
    checkRenewal: undefined,
    openOutput: () => ({ write: ignore, end: ignore }),
    placing: ignore,
    delivered: ignore,
    begin: async () => undefined,
    signal: new AbortController().signal,
  }
  const verify = () => {
    if (clock.now() < signedAfterMs) throw new TrustError('SEALED_VALUE_REFUSED', 'the value is not signed')
    return async () => new TextEncoder().encode('decrypted')
  }
  const launcher = createSealedLauncher({ verify, refresh: async () => undefined }, () => false)
  const ended = launcher(task, options, inputs, undefined).then(async ({ exited }) => {
    await exited
    return read
  })
  // A test may advance the clock before it awaits the result.
  ended.catch(ignore)
  return { clock, ended }
}

describe('a task with a sealed secret', () => {
  const ids = { db: 's1', url: 's2' }

  it('gets the decrypted value only under the signed name', async () => {
    expect(await launch(ids).ended).toEqual(['decrypted', 'as sent'])
  })

  it.each([
    ['a plain secret the id of the sealed one', { url: 's1' }],
    ["a plain secret the id of the sealed one's next value", { url: 's1.next' }],
    ['the sealed secret the id of an identity file', { db: identityFileIdAt(0) }],
  ])('is refused if the manager gives %s', async (_, change) => {
    await expect(launch({ ...ids, ...change }).ended).rejects.toThrowCode('TASK_UNTRUSTED')
  })

  it('starts if the signature arrives 20 seconds after the value', async () => {
    const { clock, ended } = launch(ids, 20_000)
    await clock.advance(30_000)
    expect(await ended).toEqual(['decrypted', 'as sent'])
  })

  it('is refused if the value has no signature after 30 seconds', async () => {
    const { clock, ended } = launch(ids, Infinity)
    await clock.advance(30_000)
    await expect(ended).rejects.toThrowCode('SEALED_VALUE_REFUSED')
  })
})
