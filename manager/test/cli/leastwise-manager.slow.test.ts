import { createUnlockKey } from 'leastwise'
import { expect, it, vi } from 'vitest'
import { Sandbox } from '../cluster/support/cluster-processes.ts'
import { answerOf, operate } from '../cluster/support/operator-command.ts'

const PATIENCE = { timeout: 30_000, interval: 20 }

it('"leastwise manager" creates a cluster but no join token, and prints the command to run next, even when the manager is locked', async () => {
  await using sandbox = new Sandbox()
  const data = sandbox.path('manager')
  // A path on Windows has backslashes.
  const quoted = data.includes('\\') ? `'${data}'` : data
  const start = () => sandbox.start(['manager', '--data', data, '--listen', '127.0.0.1:0'], { inWords: true })
  const leastwise = async (words: readonly string[], input = ''): Promise<string> =>
    answerOf(await operate([...words, '--data', data], input), (text) => text)

  const first = start()
  await vi.waitFor(() => {
    expect(first.stdout()).toContain(`export LEASTWISE_DATA=${quoted}\n  leastwise token create worker`)
  }, PATIENCE)
  expect(first.stdout()).not.toContain('SWMTKN')
  expect(JSON.parse(await leastwise(['token', 'ls', '--json']))).toEqual([])

  const locking = await operate(['autolock', 'on', '--data', data])
  expect(locking).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(
      /^leastwise: .* root rotate --exposed\n\nAfter a restart .*\n.* shown\.\n$/,
    ) as string,
  })
  const unlockKey = locking.stdout.trimEnd()
  expect(unlockKey).toHaveLength(createUnlockKey().length)
  await first.kill('SIGTERM')
  const second = start()
  await vi.waitFor(() => {
    expect(second.stdout()).toContain(`leastwise unlock --data ${quoted} <`)
  }, PATIENCE)
  expect(await leastwise(['status'])).toMatch(/^! The manager is locked\./)
  expect(await leastwise(['unlock'], unlockKey)).toBe('unlocked, ready\n')
  expect(second.stdout()).not.toContain(unlockKey)
  expect(await leastwise(['status'])).toMatch(/^! .* root rotate --exposed\n\nCluster \w+ is ready\./)
})
