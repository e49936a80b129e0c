import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { describe, expect, it } from 'vitest'
import { ENTRY_POINTS } from '../../../test/architecture/repository.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'

/** Runs a module on the built packages, and returns the value of its variable `result`. It gets an empty `directory`. */
async function runBuilt(script: string): Promise<unknown> {
  const program = `const directory = process.argv[1]\n${script}\nconsole.log(JSON.stringify(result))`
  const args = ['--input-type=module', '--eval', program, tempDir()]
  return JSON.parse((await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname })).stdout)
}

const EXPORTS = `
  const entries = await Promise.all(${JSON.stringify(ENTRY_POINTS.map(({ specifier }) => specifier))}.map((name) => import(name)))
  const exported = entries.flatMap(Object.entries)
  const errorClasses = exported.filter(([, value]) => value?.prototype instanceof Error)`

describe('the built entry points, which contain copies of each other', { timeout: 60_000 }, () => {
  it('export only error classes that recognize their copies, and one symbol for each name', async () => {
    const result = await runBuilt(`${EXPORTS}
      const symbols = exported.filter(([, value]) => typeof value === 'symbol')
      const result = {
        classes: errorClasses.map(([name]) => name),
        unmarked: errorClasses.filter(([name, { prototype }]) => !Object.hasOwn(prototype, Symbol.for('leastwise.' + name))),
        differing: symbols.filter(([name, one]) => symbols.some(([same, other]) => same === name && one !== other)),
      }`)
    const classes: unknown = expect.arrayContaining(['ClusterError', 'EtcdLogError', 'RaftLogError', 'RefusedError'])
    expect(result).toEqual({ classes, unmarked: [], differing: [] })
  })

  it('throw errors that are instances of the right exported class, and of no other', async () => {
    const result = await runBuilt(`${EXPORTS}
      import { rmSync } from 'node:fs'
      const { connectManager, createUnlockKey, openAgent, openManager, openNode } = Object.fromEntries(exported.toReversed())
      const classesOf = async (call) => {
        const error = await Promise.resolve().then(call).catch((error) => error)
        return [...new Set(errorClasses.filter(([, kind]) => error instanceof kind).map(([name]) => name))].join()
      }
      const options = { directory: directory + '/manager', listen: '127.0.0.1:0', unlockKey: createUnlockKey() }
      const manager = await openManager(options)
      const client = await connectManager({ directory: options.directory })
      const joining = { directory: directory + '/node', managers: [manager.address] }
      const result = {
        agent: await classesOf(() => openAgent(joining)),
        node: await classesOf(() => openNode(joining)),
        secret: await classesOf(() => manager.secrets.create({ name: '..', value: 'x' })),
        client: await classesOf(() => client.secrets.remove('none')),
        token: await classesOf(() => manager.tokens.revoke('t'.repeat(25))),
      }
      await client.close()
      await manager.close()
      result.lock = await classesOf(() => openManager({ ...options, unlockKey: createUnlockKey() }))
      rmSync(options.directory + '/state/log', { recursive: true })
      result.log = await classesOf(() => openManager(options))`)
    expect(result).toEqual({
      agent: 'ClusterError',
      node: 'ClusterError',
      secret: 'SecretsError',
      client: 'RefusedError',
      token: 'TokenError',
      lock: 'RaftLogError',
      log: 'RaftLogError',
    })
  })
})
