import { chmodSync, copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ServiceDetails, TaskAnswer } from 'leastwise/operator'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { chooseTaskUser, createTaskUidAllocator } from '../../packages/runner/src/programs/service-users.ts'
import { Sandbox } from '../cluster/support/cluster-processes.ts'
import { operate } from '../cluster/support/operator-command.ts'
import { openSignedWork, wireTask } from '../cluster/support/signed-work-support.ts'

const STORED_USER = 2_000_312_345

describe('the Unix user of a service', () => {
  it('a service keeps the Unix user id that release 0.3 stored, and no other service or task gets that id', async () => {
    const directory = tempDir()
    copyFileSync(
      new URL('../vectors/cluster/service-users.json', import.meta.url),
      join(directory, 'service-users.json'),
    )
    const draws = [0, 1, 0, 1, 2].map((offset) => STORED_USER + offset)
    const users = createTaskUidAllocator(directory, () => draws.shift()!)
    expect(await Promise.all(['shop', 'mail', 'mail'].map(users.forService))).toEqual(
      [0, 1, 1].map((offset) => STORED_USER + offset),
    )
    expect(await users.forTask()).toBe(STORED_USER + 2)
    expect(await createTaskUidAllocator(directory).forService('mail')).toBe(STORED_USER + 1)
  })

  it.each(['', 'null', '{"version":2,"users":{}}', '{"version":1,"users":{"shop":0}}'])(
    'if service-users.json contains %j, a service gets no user id, but a standalone task still gets one',
    async (text) => {
      const directory = tempDir()
      writeFileSync(join(directory, 'service-users.json'), text)
      await expect(createTaskUidAllocator(directory).forService('shop')).rejects.toThrowCode('JOURNAL_UNREADABLE')
      expect(await createTaskUidAllocator(directory).forTask()).toBeGreaterThan(2_000_000_000)
    },
  )

  it("a signed task gets a service's Unix user id only if the signature names that service, whichever service the manager assigns", async () => {
    const { publisher, admission } = await openSignedWork()
    const signed = (name: string, more = {}) => ({ [name]: { command: [name], ...more } })
    const service = { service: 'db' }
    await publisher.sign({ ...signed('v1', service), ...signed('v2', service), ...signed('plain'), ...signed('other') })
    const users = createTaskUidAllocator(tempDir())
    const userOf = async (name: string, serviceName = 'db'): Promise<number> => {
      const task = { ...wireTask({ command: [name] }), serviceName, slot: 1 }
      return (await chooseTaskUser(users, task, await admission(task))).uid
    }
    const [db, plain] = [await userOf('v1'), await userOf('plain')]
    expect([await userOf('v2'), await userOf('plain')]).toEqual([db, plain])
    expect(new Set([db, plain, await userOf('other'), await userOf('other', 'db/plain')]).size).toBe(4)
  })

  it(
    'all copies of a service run as the same user, even after a worker restart, and a standalone task runs as a different user',
    requires('root'),
    async () => {
      await using sandbox = new Sandbox()
      const manager = await sandbox.manager()
      const place = sandbox.path('files')
      mkdirSync(place)
      chmodSync(place, 0o1777)
      // Without mount namespaces, a worker ends a task by ending all processes of its user.
      const through = ['setpriv', '--bounding-set', '-sys_admin', '--inh-caps', '-sys_admin']
      const worker = await sandbox.worker(manager, 'worker', { through })
      const command = ['sh', '-c', `id -u >${place}/$LEASTWISE_TASK_ID; echo begun; exec sleep 1000`]
      const userOf = async ({ id }: TaskAnswer): Promise<string> =>
        await until(
          'the user of a task',
          () => (existsSync(join(place, id)) && readFileSync(join(place, id), 'utf8').trim()) || null,
        )
      const copiesWithout = async (gone: readonly TaskAnswer[]): Promise<readonly TaskAnswer[]> =>
        await until('two copies', async () => {
          const { tasks, running } = await manager.call<ServiceDetails>('service/inspect', { name: 'shop' })
          return running === 2 && tasks.every(({ id }) => !gone.some((task) => task.id === id)) && tasks
        })
      await manager.call('service/apply', { name: 'shop', replicas: 2, command })
      const first = await copiesWithout([])
      const user = await userOf(first[0]!)
      expect(await userOf(first[1]!)).toBe(user)
      await manager.call('task/rm', { task: first[0]!.id })
      await worker.process.wait('task-ended', ({ taskId }) => taskId === first[0]!.id)
      const second = await copiesWithout(first.slice(0, 1))
      expect(
        await userOf(await manager.call<TaskAnswer>('task/run', { service: 'shop', command, secrets: [] })),
      ).not.toBe(user)
      expect(worker.process.events.filter(({ event }) => event === 'task-ended')).toHaveLength(1)

      const logs = async (): Promise<string> =>
        (await operate(['service', 'logs', 'shop', '--data', manager.data])).stdout
      await until(
        'the output of both copies',
        async () => (await logs()) === second.map(({ id }) => `${id.slice(0, 8)} | begun\n`).join(''),
      )

      await worker.process.kill('SIGTERM')
      await sandbox.worker(manager, 'worker', { through, token: null })
      expect(await Promise.all((await copiesWithout(second)).map(userOf))).toEqual([user, user])
    },
  )
})
