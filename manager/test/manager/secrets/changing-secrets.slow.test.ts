import { execFile } from 'node:child_process'
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { delimiter, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { until } from '../../../../test/support/until.ts'
import { Sandbox } from '../../cluster/support/cluster-processes.ts'

const COMMAND = resolve(import.meta.dirname, '../../../packages/cluster/src/leastwise.js')

it('a running task gets the new value each time an operator changes its secret', { timeout: 120_000 }, async () => {
  await using sandbox = new Sandbox()
  const manager = await sandbox.manager()
  const bin = sandbox.path('bin')
  mkdirSync(bin)
  writeFileSync(`${bin}/leastwise`, `#!/bin/sh\nexec '${process.execPath}' '${COMMAND}' "$@"\n`, { mode: 0o755 })
  // A worker that is root runs tasks as other users; any other hides what it does not share.
  const shared = sandbox.path('shared')
  mkdirSync(shared)
  chmodSync(shared, 0o777)
  const { nodeId } = await sandbox.worker(manager, 'worker', { more: ['--share', shared] })
  const type = async (line: string): Promise<string> => {
    const env = { ...process.env, LEASTWISE_DATA: manager.data, PATH: `${bin}${delimiter}${process.env['PATH'] ?? ''}` }
    const written = line.replace('/tmp/seen', `${shared}/seen`).replace('NODE', nodeId)
    return (await promisify(execFile)('sh', ['-c', written], { env })).stdout
  }
  const seen = async (value: string): Promise<void> => {
    const file = `${shared}/seen`
    await until(`a task that reads ${value}`, () => existsSync(file) && readFileSync(file, 'utf8') === value)
  }

  await type('printf one | leastwise secret create db')
  await type(
    `leastwise task run --node NODE --secret source=db,target=db -- sh -c 'while sleep 0.1; do cat "$LEASTWISE_SECRETS_DIR/db" >/tmp/seen; done'`,
  )
  await seen('one')
  await type('printf two | leastwise secret update db')
  await seen('two')
  await type('leastwise secret rollback db')
  await seen('one')
  const rows = (await type('leastwise secret versions db')).trim().split('\n')
  expect(rows.slice(1).map((row) => row.split(/ +/, 2))).toEqual([
    ['3', 'current'],
    ['2', 'former'],
    ['1', 'former'],
  ])
  expect(rows.join()).not.toMatch(/one|two/)
})
