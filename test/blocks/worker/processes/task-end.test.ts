import { existsSync, readFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { planIsolation, startTask } from 'leastwise/secrets/node/parts'
import { expect, it } from 'vitest'
import { isRoot } from '../../../packages/secrets/node/tmpfs-root.ts'
import { requires } from '../../../support/probes.ts'

/** Whether a process is running. A zombie does not count. */
function isRunning(pid: number): boolean {
  if (!existsSync(`/proc/${pid}/stat`)) return false
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    return !'ZX'.includes(stat.slice(stat.lastIndexOf(')') + 2)[0]!)
  } catch {
    return false
  }
}

it('a background process of a task is killed when the task ends', requires('POSIX'), async () => {
  const capabilities = {
    root: isRoot,
    levels: ['directory'],
    runSecrets: false,
    programs: { unshare: null, setpriv: null, mount: null, sh: null },
  } as const
  const plan = planIsolation(capabilities, {
    ...{ deliveryRoot: '/dev/shm', taskId: 'task', level: 'directory', env: { PATH: '/usr/bin:/bin' } },
    command: '/bin/sh',
    args: ['-c', 'sleep 600 >/dev/null 2>&1 & echo $!; exit 3'],
  })
  const task = await startTask(plan, { stdio: ['ignore', 'pipe', 'ignore'] })
  const background = Number(await text(task.child.stdout!))
  expect(background).toBeGreaterThan(1)
  expect(await task.exited).toEqual({ code: 3, signal: null })
  await expect.poll(() => isRunning(background), { timeout: 10_000 }).toBe(false)
})
