import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openManager, openNode } from 'leastwise'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { requires } from '../../../../test/support/probes.ts'
import { until } from '../../../../test/support/until.ts'
import { answerOf, operate, refusalCode } from '../../cluster/support/operator-command.ts'

describe('delivery receipts for secrets', requires('POSIX'), () => {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  const [data, file] = [join(directory, 'manager'), join(directory, 'receipts.jsonl')]
  let close: () => Promise<void>
  beforeAll(async () => {
    const manager = await openManager({ directory: data, listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const node = await openNode({ directory: join(directory, 'node'), managers: [manager.address], token })
    close = async () => {
      await node.close()
      await manager.close()
    }
    await manager.secrets.create({ name: 'db', value: 'a value' })
    await manager.tasks.create({ command: ['true'], secrets: { password: 'db' } }, { readyWithinMs: 20_000 })
    await until('the task has its receipt', () => manager.secrets.receipts().length > 0)
    expect(manager.secrets.receipts()[0]).toMatchObject({ state: 'granted', secret: 'db', nodeId: node.id })
  })
  afterAll(async () => {
    await close()
    rmSync(directory, { recursive: true, force: true })
  })

  it('"secret receipts" prints the receipts, and with --json prints a signed file that "secret receipts --verify" accepts', async () => {
    const shown = await operate(['secret', 'receipts', '--data', data])
    expect(shown.stdout).toMatch(/^\S+ \S+ {2}db version 1 {2}granted to task \w+ on node \w+\n/)
    const written = await operate(['secret', 'receipts', '--json', '--data', data])
    writeFileSync(file, written.stdout)
    const check = ['secret', 'receipts', '--verify', file]
    expect((await operate([...check, '--data', data])).stdout).toMatch(/^unchanged: receipts 1 to \d+, signed by /)
    expect(written.stdout).not.toContain('a value')

    // Also where there is no manager.
    const { certificate } = answerOf<{ readonly certificate: string }>(
      await operate(['ca', 'info', '--json', '--data', data]),
    )
    writeFileSync(join(directory, 'root.pem'), certificate)
    const alone = [...check, '--root', join(directory, 'root.pem'), '--json']
    expect(answerOf(await operate(alone))).toMatchObject({ first: 1 })
    writeFileSync(file, written.stdout.replace('"db"', '"other"'))
    expect(refusalCode(await operate(alone))).toBe('RECEIPTS_ALTERED')
  })
})
