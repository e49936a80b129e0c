import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { runWithSecrets } from 'leastwise'
import { expect, it } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'

it('a program reads its secrets from files, which are removed when the program exits', requires('tmpfs'), async () => {
  const home = mkdtempSync(join(tmpdir(), 'leastwise-run-'))
  const script =
    'cat "$LEASTWISE_SECRETS_DIR/password" "$LEASTWISE_SECRETS_DIR/key" >seen; echo "$LEASTWISE_SECRETS_DIR" >place'
  const secrets = { password: 'correct horse', key: new Uint8Array([0, 10]) }
  expect(await runWithSecrets(secrets, ['/bin/sh', '-c', script], { cwd: home })).toEqual({ code: 0, signal: null })
  expect(readFileSync(join(home, 'seen'))).toEqual(Buffer.from('correct horse\0\n'))
  const place = readFileSync(join(home, 'place'), 'utf8').trim()
  expect(place).toMatch(/^\//)
  expect(existsSync(place)).toBe(false)
  expect([...secrets.key]).toEqual([0, 10])
  rmSync(home, { recursive: true })
})

it('runWithSecrets returns the exit code or the signal of the program', requires('tmpfs'), async () => {
  expect(await runWithSecrets({}, ['/bin/sh', '-c', 'exit 3'])).toEqual({ code: 3, signal: null })
  expect(await runWithSecrets({}, ['/bin/sh', '-c', 'kill -TERM $$'])).toEqual({ code: null, signal: 'SIGTERM' })
  await expect(runWithSecrets({}, ['/no/such/program'])).rejects.toMatchObject({ code: 'ENOENT' })
  const signal = AbortSignal.timeout(200)
  await expect(runWithSecrets({}, ['/bin/sleep', '60'], { signal })).rejects.toMatchObject({ name: 'AbortError' })
})

it(
  'runWithSecrets refuses a secret whose name is not a valid file name, before the program starts',
  requires('tmpfs'),
  async () => {
    await expect(runWithSecrets({ '../x': 'a' }, ['/bin/true'])).rejects.toMatchObject({ code: 'REFERENCE_INVALID' })
  },
)

it('runWithSecrets rejects a directory path or an environment variable with a zero byte, and the error omits the value', async () => {
  const key = 'first\0half'
  for (const options of [{ cwd: key }, { env: { KEY: key } }, { env: { [key]: '' } }])
    await expect(runWithSecrets({}, ['true'], options)).rejects.toThrow(/^runWithSecrets: (?!.*first)/)
})

it('rejects a command that is a shell string instead of an array', async () => {
  for (const command of ['psql -l', [], undefined])
    await expect(runWithSecrets({}, command as never)).rejects.toThrow(/^runWithSecrets: command has to be a list/)
})

it(
  'a program that is asked to stop keeps its secrets during the grace period, and is killed when that period ends',
  requires('tmpfs'),
  async () => {
    const cwd = tempDir()
    const stopped = async (onTerm: string, stopGraceMs: number): Promise<void> => {
      const stop = new AbortController()
      const script = `trap '${onTerm}' TERM; touch ready; while :; do sleep 0.02; done`
      const ended = runWithSecrets({ key: 'dunlin' }, ['/bin/sh', '-c', script], {
        cwd,
        signal: stop.signal,
        stopGraceMs,
      })
      await until('the start', () => existsSync(join(cwd, 'ready')))
      rmSync(join(cwd, 'ready'))
      stop.abort()
      await expect(ended).rejects.toMatchObject({ name: 'AbortError' })
    }
    await stopped('sleep 0.1; cat "$LEASTWISE_SECRETS_DIR/key" >copy; exit', 600_000)
    expect(readFileSync(join(cwd, 'copy'), 'utf8')).toBe('dunlin')
    await stopped('', 50)
  },
)
