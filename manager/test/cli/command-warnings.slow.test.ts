import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import { openManager } from 'leastwise'
import { describe, expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { runCommandLine } from '../../packages/cli/src/command-line.ts'
import { NAME, startCluster } from '../manager/services/container-bed.ts'

it('warns a terminal of a line break behind a value of one line, and stores the value unchanged', async () => {
  const directory = join(tempDir(), 'manager')
  await using manager = await openManager({ directory, listen: '127.0.0.1:0' })
  const warningOf = async (verb: string, value: string, isTTY = true): Promise<string> => {
    const stderr = Object.assign(new PassThrough(), { isTTY })
    const streams = { stdin: Readable.from([Buffer.from(value)]), stdout: new PassThrough().resume(), stderr }
    expect(await runCommandLine(['secret', verb, 'db', '--data', directory], streams)).toBe(0)
    expect(manager.secrets.list()).toMatchObject([{ sizeBytes: value.length }])
    return String(stderr.read() ?? '')
  }
  expect(await warningOf('create', 'heron\n')).toMatch(/^leastwise: warning: the value ends with a line break.*printf/)
  expect(await warningOf('update', 'heron\r\n')).toContain('line break')
  expect(await warningOf('update', 'heron')).toBe('')
  expect(await warningOf('update', 'two\nlines\n')).toBe('')
  expect(await warningOf('update', 'script\n', false)).toBe('')
})

describe('service update --image', requires('tmpfs'), () => {
  it('names service restart if the service has that tag already', async () => {
    const { addWorker, apply, settled, push, cli } = await startCluster()
    await addWorker()
    await apply()
    await settled()
    expect(await cli(`service update db --image ${NAME}:1`)).toMatchObject({
      code: 0,
      stdout: 'db\n',
      stderr: expect.stringContaining('service restart db') as string,
    })
    expect(await cli('service update db --lost-after 1m')).toMatchObject({ code: 0, stderr: '' })
    push('2', 'second')
    expect(await cli(`service update db --image ${NAME}:2`)).toMatchObject({ code: 0, stderr: '' })
    await settled()
  })
})
