import { readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createTrust } from 'leastwise/trust'
import { directorySource, openPublisher, openReaderKey, systemTrust } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { clearWrapper } from '../../../../../blocks/mtls/src/key-file/key-file.ts'
import { decryptIdentity } from '../../../../../blocks/trust/src/node/sealed/age.ts'
import { createSealingZone } from '../../../../../test/blocks/trust/sealing-support.ts'
import { copyData } from '../../../../../test/support/copy-data.ts'
import { tempDir } from '../../../../../test/support/temp-dir.ts'
import { initTrustDirectory } from '../../../../packages/cli/src/commands/trust/trust-init.ts'
import { operate } from '../../../cluster/support/operator-command.ts'

async function failureOf(...words: readonly string[]): Promise<string> {
  const { code, stderr } = await operate(['trust', ...words])
  expect(code).toBe(1)
  return stderr
}

/** Repeats `trust init --zone`, and checks that the rescue key and the reader key work. */
async function finishInit(directory: string): Promise<void> {
  const text = (name: string): string => readFileSync(join(directory, name), 'utf8')
  expect(text('.gitignore')).toContain('*.key')
  expect(await operate(['trust', 'init', directory, '--zone', 'pay'])).toMatchObject({ code: 0 })
  await decryptIdentity(/AGE-SECRET-KEY-1\w+/.exec(text('pay.rescue.key'))![0], text('sealed/pay.age'))
  const key = await openReaderKey(text('pay.reader.key'))
  const parts = systemTrust({ file: join(tempDir(), 'seen'), source: directorySource(join(directory, 'public')) })
  key.check(await (await createTrust(key.root, parts)).refresh())
  expect(readdirSync(directory).filter((name) => name.endsWith('.key'))).toHaveLength(2)
  expect(await failureOf('init', directory, '--zone', 'pay')).toContain('STATE_EXISTS')
}

describe('a trust directory', () => {
  it('is not created where the next build deletes it', async () => {
    const project = tempDir()
    expect(await failureOf('init', join(project, '.next/trust'))).toContain('DATA_DIRECTORY_MISSING')
    expect(readdirSync(project)).toEqual([])
  })

  it.each([0, 1, 2])(
    'is finished by a second trust init --zone, after a failure behind %i publications',
    async (count) => {
      const directory = join(tempDir(), 'trust')
      let left = count
      // Each publication reads the clock once.
      const now = (): number => {
        if ((left -= 1) < 0) throw new Error('killed')
        return Date.now()
      }
      await expect(initTrustDirectory({ directory, wrapper: clearWrapper, now }, 'pay')).rejects.toThrow('killed')
      await finishInit(directory)
    },
  )

  it('is finished by a second trust init --zone, if the reader key was published but not saved', async () => {
    const directory = join(tempDir(), 'trust')
    await initTrustDirectory({ directory, wrapper: clearWrapper }, 'pay')
    rmSync(join(directory, 'pay.reader.key'))
    renameSync(join(directory, 'pay.rescue.key'), join(directory, 'pay.unfinished.key'))
    await finishInit(directory)
  })

  it('gets one rescue key from two trust init --zone at once, of which one is refused', async () => {
    const directory = join(tempDir(), 'trust')
    const starts = [1, 2].map(async () => await initTrustDirectory({ directory, wrapper: clearWrapper }, 'pay'))
    const failures = (await Promise.allSettled(starts)).filter((each) => each.status === 'rejected')
    expect(failures.map(({ reason }) => String(reason))).toEqual([expect.stringContaining('another trust init')])
    const text = (name: string): string => readFileSync(join(directory, name), 'utf8')
    await decryptIdentity(/AGE-SECRET-KEY-1\w+/.exec(text('pay.rescue.key'))![0], text('sealed/pay.age'))
  })

  it('names the remedy for a merge conflict, for dropped changes, and for a clone without keys', async () => {
    const [{ directory, published, seal }, older] = [await createSealingZone(), tempDir()]
    copyData(published, older)
    await seal('db', 'one')
    const timestamp = join(published, 'timestamp.json')
    writeFileSync(timestamp, `<<<<<<< HEAD\n${readFileSync(timestamp, 'utf8')}\n=======\n{}\n>>>>>>> main\n`)
    expect(await failureOf('status', directory)).toMatch(/METADATA_MALFORMED: the folder public .* after a conflict/)
    copyData(older, published)
    expect(await failureOf('renew', directory)).toMatch(/METADATA_ROLLED_BACK: .* take keys\/seen/)
    rmSync(join(directory, 'keys'), { recursive: true })
    expect(await failureOf('ls', directory)).toMatch(/STATE_LOST: .* copy the folder keys/)
  })

  it('fails to renew without the key of the timestamp', async () => {
    const [{ directory, publisher }, timer] = [await createSealingZone(), tempDir()]
    copyData(join(directory, 'keys'), join(timer, 'keys'))
    await publisher.rotate('timestamp')
    copyData(join(directory, 'public'), join(timer, 'public'))
    expect(await failureOf('renew', timer)).toMatch(/METADATA_UNSIGNED: nothing was renewed.* key of timestamp;/)
  })

  it('causes a warning on a machine whose clock is behind the last publication', async () => {
    const [{ directory, publisher }, warnings] = [await createSealingZone(), [] as string[]]
    const onWarning = (warning: string): void => void warnings.push(warning)
    await publisher.renew()
    const renewAt = async (time: number) =>
      await (await openPublisher({ directory, wrapper: clearWrapper, now: () => time, onWarning })).renew()
    await renewAt(Date.now() - 60_000)
    expect(warnings).toEqual([])
    await renewAt(Date.now() - 20 * 24 * 60 * 60_000)
    expect(warnings).toEqual([expect.stringContaining("later than this machine's time")])
  })
})
