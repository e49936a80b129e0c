import { once } from 'node:events'
import { chmodSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openManager } from 'leastwise'
import { parseCertificate, parseTrustBundle } from 'leastwise/identity/parts'
import { createRoot } from 'leastwise/identity/x509'
import { callManager } from 'leastwise/operator'
import { fileAnchor } from 'leastwise/raftlog/node/parts'
import { fileRoot } from 'leastwise/root'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { copyData } from '../../../../test/support/copy-data.ts'
import { machineHas } from '../../../../test/support/probes.ts'

let directory: string
beforeAll(() => {
  // The path must be short, because it holds sockets.
  directory = mkdtempSync(join(tmpdir(), 'lw-'))
})
afterAll(() => {
  rmSync(directory, { recursive: true, force: true })
})

const at = (name: string): string => join(directory, name)
const open = async (name: string, more: object = {}) =>
  await openManager({ directory: at(name), listen: '127.0.0.1:0', ...more })

describe('openManager', () => {
  it('stores the root key in a separate file, and fails to reopen the manager without that file', async () => {
    const root = fileRoot(at('root.key'))
    await (await open('apart', { root })).close()
    if (machineHas('POSIX')) expect(statSync(at('root.key')).mode & 0o777).toBe(0o600)
    await expect(open('apart')).rejects.toMatchObject({ code: 'EXTERNAL_CA_NEEDED' })
    await using again = await open('apart', { root })
    expect(await callManager(at('apart'), { path: 'ca/info' })).toMatchObject({ rootKey: 'file' })
    expect(again.address).toMatch(/^127\.0\.0\.1:\d+$/)
  })

  it("creates a cluster with the application's own CA, and reopens the cluster with the same options", async () => {
    const { certificate, privateKey } = await createRoot({ now: Date.now(), serial: new Uint8Array(20).fill(7) })
    const pem = `-----BEGIN PRIVATE KEY-----\n${Buffer.from(privateKey).toString('base64')}\n-----END PRIVATE KEY-----\n`
    const ownCa = { certificates: `\uFEFF${certificate.pem.replaceAll('\n', '\r\n').trim()}`, privateKey: pem }
    await (await open('own', { ownCa })).close()
    await using again = await open('own', { ownCa })
    expect(parseTrustBundle(again.trustBundle).roots.map(({ pem: root }) => root)).toEqual([
      parseCertificate(certificate.pem).pem,
    ])
  })

  it('rejects an outdated copy of the data directory when a rollback anchor is configured', async () => {
    const log = { anchor: fileAnchor(at('anchor')) }
    await (await open('anchored', { log })).close()
    copyData(at('anchored'), at('older'))
    chmodSync(at('older'), 0o700)
    const manager = await open('anchored', { log })
    await manager.secrets.create({ name: 'db', value: 'heron' })
    await manager.close()
    await expect(open('older', { log })).rejects.toMatchObject({ code: 'ROLLED_BACK' })
  })

  it('listens for remote operators at operatorListen, and reports the advertised address', async () => {
    const heard: { readonly event: string; readonly operatorAddress?: unknown }[] = []
    await using manager = await open('served', {
      operatorListen: '127.0.0.1:0',
      advertise: 'manager.example:4242',
      onEvent: (event: { readonly event: string }) => heard.push(event),
    })
    expect(manager.address).toBe('manager.example:4242')
    expect(heard.find(({ event }) => event === 'ready')?.operatorAddress).toMatch(/^127\.0\.0\.1:\d+$/)
  })

  it('applies the connection limits, and refuses an invalid limit', async () => {
    await using manager = await open('few', { maxConnections: 9, maxConnectionsPerAddress: 2 })
    const [host, port] = manager.address.split(':')
    const callers = [1, 2, 3].map(() => connect(Number(port), host))
    await Promise.race(
      callers.map(async (caller) => {
        await once(caller, 'close')
      }),
    )
    expect(callers.filter(({ closed }) => closed)).toHaveLength(1)
    for (const caller of callers) caller.destroy()
    for (const maxConnections of [0, 1.5, '9', Number.POSITIVE_INFINITY])
      await expect(open('none', { maxConnections })).rejects.toThrow('maxConnections must be a whole number')
  })

  it('refuses to join other managers if no shared state log is configured', async () => {
    const managers = ['127.0.0.1:1']
    await expect(open('joining', { managers, token: 'SWMTKN' })).rejects.toMatchObject({ code: 'USAGE' })
  })

  it('closes the manager when the abort signal fires, and rejects if the signal has already fired', async () => {
    const stop = new AbortController()
    const manager = await open('stopped', { signal: stop.signal })
    stop.abort()
    await manager.close()
    await expect(callManager(at('stopped'), { path: 'status' })).rejects.toMatchObject({ code: 'MANAGER_NOT_RUNNING' })
    await expect(open('stopped', { signal: stop.signal })).rejects.toMatchObject({ name: 'AbortError' })
    await (await open('stopped')).close()
  })
})
