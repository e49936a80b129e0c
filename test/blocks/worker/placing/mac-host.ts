import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'
import { until } from '../../../support/until.ts'

/** A Mac has no `/proc`, and no `setpriv` that ends a program with its parent. */
const AS_MAC = `import fs from 'node:fs'
  import { syncBuiltinESMExports } from 'node:module'
  Object.defineProperty(process, 'platform', { value: 'darwin' })
  for (const name of ['accessSync', 'existsSync', 'readdirSync']) {
    const call = fs[name]
    fs[name] = (path, ...rest) => call(/^.(proc|dev.shm|run.user)|setpriv$/.test(path) ? '/absent' : path, ...rest)
  }
  syncBuiltinESMExports()
  const { dangerouslyWriteSecretsToDisk, openSecrets, placeSecrets, receiveSecrets } = await import('leastwise/secrets/node')
  const onDisk = { [dangerouslyWriteSecretsToDisk]: true }
  const show = 'cat "$LEASTWISE_SECRETS_DIR/db"'`

/** Kills a host when its program has printed the secret. Waits until its files and all holders of its pipes are gone. */
export async function killHost(code: string): Promise<string> {
  const temporary = tempDir()
  const host = spawn(process.execPath, ['--input-type=module', '-e', `${AS_MAC}\n${code}`], {
    cwd: join(import.meta.dirname, '../../..'),
    env: { TMPDIR: temporary },
  })
  onTestFinished(() => void host.kill('SIGKILL'))
  const stderr = text(host.stderr)
  expect(String(await Promise.race([once(host.stdout, 'data'), stderr]))).toBe('one')
  expect(readdirSync(temporary)).not.toEqual([])
  host.kill('SIGKILL')
  await until('the removal', () => readdirSync(temporary).length === 0)
  await until('the end of the programs', () => host.stderr.readableEnded)
  return await stderr
}
