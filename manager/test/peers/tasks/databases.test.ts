import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { type Manager, type Node, openManager, openNode } from 'leastwise'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { until } from '../../../../test/support/until.ts'

const PASSWORD = `it's a "pass\\word"`

describePeer('a database as a service', needs('initdb', 'psql', 'mariadbd', 'mariadb'), () => {
  let directory: string
  let manager: Manager<Record<string, never>>
  let node: Node
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
    chmodSync(directory, 0o711)
    const data = join(directory, 'data')
    mkdirSync(data)
    chmodSync(data, 0o1777)
    manager = await openManager({ directory: join(directory, 'manager'), listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const managers = [manager.address]
    node = await openNode({ directory: join(directory, 'node'), managers, token, share: [data] })
    await manager.secrets.create({ name: 'password', value: PASSWORD })
  })
  afterAll(async () => {
    await node.close()
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })

  it.each([
    {
      ...{ name: 'postgresql', file: 'postgres-password', variable: 'POSTGRES_PASSWORD', data: 'PGDATA' },
      ask: (place: string, password: string) =>
        spawnSync(program('psql'), ['-h', place, '-U', 'postgres', '-Atc', 'SELECT 6 * 7'], {
          ...{ encoding: 'utf8', env: { PGPASSWORD: password } },
        }),
    },
    {
      ...{ name: 'mariadb', file: 'mysql-root-password', variable: 'MYSQL_ROOT_PASSWORD', data: 'DATA' },
      ask: (place: string, password: string) =>
        spawnSync(
          program('mariadb'),
          ['--no-defaults', '-S', join(place, 'socket'), '-u', 'root', '-Ne', 'SELECT 6 * 7'],
          {
            ...{ encoding: 'utf8', env: { MYSQL_PWD: password } },
          },
        ),
    },
  ])(
    '$name has the password of its secret, keeps its data over a restart, and goes with the service',
    async ({ name, file, variable, data, ask }) => {
      const place = join(directory, 'data', name)
      mkdirSync(place)
      chmodSync(place, 0o1777)
      const command = ['sh', '-c', readFileSync(`manager/examples/${name}/server.sh`, 'utf8')]
      const env = { [data]: join(place, 'data'), [`${variable}_FILE`]: `/run/secrets/${file}` }
      const service = { name, command, secrets: { [file]: 'password' }, env, monitorMs: 0 }
      await expect(manager.services.apply({ ...service, env: { ...env, [variable]: 'other' } })).rejects.toThrow(
        `${variable} is set, and ${variable}_FILE as well`,
      )
      await manager.services.apply(service)
      await until(`${name} answers`, () => ask(place, PASSWORD).stdout.trim() === '42')
      expect(ask(place, 'other').status).not.toBe(0)
      const { birthtimeMs } = statSync(join(place, 'data'))
      await manager.services.restart(name)
      const { tasks, endedTasks } = await manager.services.settled(name)
      const { id } = tasks[0]!
      await until(`${name} answers again`, () => ask(place, PASSWORD).stdout.trim() === '42')
      expect([endedTasks.length, manager.tasks.inspect(id).state]).toEqual([1, 'running'])
      expect(statSync(join(place, 'data')).birthtimeMs).toBe(birthtimeMs)
      await manager.services.remove(name)
      await until(`${name} is gone`, () => ask(place, PASSWORD).status !== 0)
      await until(
        'its secrets are gone',
        () => !existsSync(`/dev/shm/leastwise-${process.getuid?.() ?? 0}-${node.id}/${id}`),
      )
    },
  )

  it.each(['postgresql', 'mariadb'])('%s gets another password while a client works with 50 connections', (name) => {
    // The example as its reader has it: in a project with the packages that it names.
    const project = join(directory, `project-${name}`)
    const modules = join(project, 'node_modules')
    mkdirSync(modules, { recursive: true })
    symlinkSync(resolve('.'), join(modules, 'leastwise'))
    for (const module of ['pg', 'mysql2']) symlinkSync(resolve('node_modules', module), join(modules, module))
    cpSync(`manager/examples/${name}`, join(project, name), { recursive: true })
    const { stdout, stderr, status } = spawnSync(
      process.execPath,
      [join(project, name, 'main.mjs'), join(directory, 'data', `example-${name}`)],
      { encoding: 'utf8', timeout: 100_000 },
    )
    expect([status, stderr]).toEqual([0, ''])
    expect(stdout).toMatch(/^complete: \d{3,} queries, none failed/)
  })
})
