import { execFile } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, expect, it } from 'vitest'
import { describePeer } from '../support/needs.ts'
import { BUILD_LIMIT_MS, installProject, lacksPackage } from '../support/user-project.ts'

describePeer('a join over Socket.IO', lacksPackage(), () => {
  let cwd = ''
  beforeAll(async () => {
    cwd = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
    await installProject(cwd, ['socket.io@4.8.4', 'socket.io-client@4.8.4'])
    copyFileSync(join(import.meta.dirname, '../support/socket-io-join.mjs'), join(cwd, 'main.mjs'))
    return () => rmSync(cwd, { recursive: true, force: true })
  }, BUILD_LIMIT_MS)

  it.each(['websocket', 'polling'])('accepts honest objects and refuses changed ones, by %s', async (transport) => {
    const { stdout } = await promisify(execFile)(process.execPath, ['main.mjs', transport], {
      cwd,
      timeout: BUILD_LIMIT_MS,
    })
    const { manager, worker, ...others } = JSON.parse(stdout) as Record<string, unknown>
    expect([manager, worker]).toMatchObject([{ role: 'manager' }, { role: 'worker' }])
    expect(others).toEqual({
      retry: manager,
      retryByDer: manager,
      certificate: worker,
      allFields: worker,
      longerKey: { code: 'CSR_SIGNATURE_INVALID' },
      otherDer: { code: 'CSR_SIGNATURE_INVALID' },
      otherDerAlone: { code: 'TOKEN_EXHAUSTED' },
      otherSubject: { code: 'CERTIFICATE_MALFORMED' },
    })
  })
})
