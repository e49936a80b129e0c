import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { startIsolatingWorker } from './isolating-worker.ts'

describe('the pipes for the output of a task', requires('tmpfs', 'namespaces'), () => {
  afterEach(() => void vi.unstubAllEnvs())

  it('are created in the hidden directory of the secrets, because tasks may share /tmp', async () => {
    const { run, root } = await startIsolatingWorker()
    const script = 'case $(readlink /proc/$$/fd/2) in "$1"/*) echo >/dev/stderr ;; *) exit 1 ;; esac'
    expect((await run(script, root)).exitCode).toBe(0)
  })

  it('are not created by a program on the PATH, which may lie in a shared directory', async () => {
    const [{ run }, bin] = [await startIsolatingWorker(), tempDir()]
    writeFileSync(join(bin, 'mkfifo'), '#!/bin/sh\n: >"$0.ran"', { mode: 0o755 })
    vi.stubEnv('PATH', `${bin}:${process.env['PATH']}`)
    expect([(await run('[ -p /dev/stderr ]')).exitCode, existsSync(join(bin, 'mkfifo.ran'))]).toEqual([0, false])
  })
})
