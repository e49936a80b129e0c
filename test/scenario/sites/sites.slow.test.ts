import { execFile } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { openIdentity } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { closedAtEnd, listen } from '../../blocks/machine/support.ts'
import { blocks } from '../../docs/blocks.ts'
import { requires } from '../../support/probes.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { collectWarnings } from '../../support/warnings.ts'
import {
  addHub,
  addSite,
  addWorker,
  COPY,
  call,
  createAttacker,
  joinAt,
  portOf,
  readSecrets,
  renewAs,
} from './support.ts'

const UNTRUSTED = { code: 'PEER_UNTRUSTED' }
const UNVERIFIED = { code: 'UNABLE_TO_VERIFY_LEAF_SIGNATURE' }
const { caOptions, forge, poseAsServer, evict } = await createAttacker()

describe('the example of a hub and its sites', () => {
  const run = async (flags: readonly string[], TMPDIR = tempDir()) =>
    await promisify(execFile)(process.execPath, [...flags, join(COPY, 'main.mjs')], { env: { ...process.env, TMPDIR } })

  it('prints what its README says', requires('tmpfs'), async () => {
    const shown = blocks(readFileSync(join(COPY, 'README.md'), 'utf8')).find(({ language }) => language === 'text')!
    expect((await run([])).stdout.trim()).toBe(shown.text.trim())
  })

  it('names the cause and leaves no file on a system without a tmpfs', async () => {
    const withoutProc = `import fs from 'node:fs'; import { syncBuiltinESMExports } from 'node:module';
      const { existsSync, rmSync } = fs;
      // A slow exit gives a child process the time to write again.
      fs.rmSync = (path, options) => {
        rmSync(path, options);
        if (options?.maxRetries) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
      };
      fs.existsSync = (path) => path !== '/proc/self/mountinfo' && existsSync(path);
      syncBuiltinESMExports()`
    const folder = tempDir()
    const ran = run(['--import', `data:text/javascript,${encodeURIComponent(withoutProc)}`], folder)
    await expect(ran).rejects.toThrow(/The example has stopped: .*Linux/)
    expect(readdirSync(folder)).toEqual([])
  })

  it('stops a service that a site has taken off its allowlist', requires('tmpfs'), async () => {
    const site = await addSite(await addHub(), 'west')
    await site.close()
    const { secrets } = await site.reopen({ services: {} })
    await until('the end of the service', () => site.running.size === 0)
    await expect.poll(secrets.list).toMatchObject([{ name: 'db' }])
  })
})

describe('a site that misbehaves with all its keys', requires('tmpfs'), () => {
  async function openSites(westOptions = {}) {
    // A CA warns of a forged certificate from its own root.
    collectWarnings()
    const hub = await addHub()
    const [east, west] = await Promise.all([addSite(hub, 'east', caOptions), addSite(hub, 'west', westOptions)])
    return { hub, east, west }
  }

  it("cannot impersonate another site's worker, server or uplink", async () => {
    const { hub, east, west } = await openSites()
    expect(await renewAs(east, await forge(east.worker), {})).toContain('BEGIN CERTIFICATE')
    await expect(renewAs(west, await forge(west.worker), {})).rejects.toMatchObject(UNTRUSTED)
    expect(await poseAsServer(east, east.worker)).toBe('accepted')
    await expect(poseAsServer(west, west.worker)).rejects.toMatchObject(UNVERIFIED)
    const listener = await listen(west.worker.serveHttps({}, (_request, response) => response.end()))
    await expect(call(listener, await forge(west.me))).rejects.toMatchObject(UNTRUSTED)
    const uplink = { clusterId: hub.ca.clusterId, ...(await hub.ca.nodes()).find(({ zone }) => zone === 'west') }
    await expect(call(hub.url, await forge(uplink))).rejects.toMatchObject(UNTRUSTED)
  })

  it("cannot read another site's secrets, even through its gateway there", async () => {
    const { east, west } = await openSites()
    expect(await readSecrets(east, await forge(east.worker))).toEqual(['east-licence', 'east-password'])
    await expect(readSecrets(west, await forge(west.worker))).rejects.toMatchObject(UNTRUSTED)
    const gateway = await joinAt(west, 'east')
    expect(await readSecrets(west, gateway.clientOptions(), { after: '', nodeId: west.worker.nodeId })).toEqual([])
  })

  it("cannot evict another site's nodes", async () => {
    const { east, west } = await openSites()
    expect(await evict(await joinAt(east, 'west'))).toBe('evicted')
    await expect(evict(west.worker)).rejects.toMatchObject({ code: 'EVICTION_LIST_UNTRUSTED' })
    expect([west.worker.isEvicted, west.read('db')]).toEqual([false, 'west-password'])
  })

  it('cannot change its own zone or role at the hub', async () => {
    const { hub, east } = await openSites()
    await east.close()
    const stolen = closedAtEnd(await openIdentity(east.uplink))
    const wishes = { zone: 'west', role: 'manager' }
    expect(await call(`${hub.url}/west`, stolen.clientOptions(), wishes)).toBe('{"backup":"east-licence"}')
    const { subjectAltName } = new X509Certificate(await renewAs(hub, stolen.clientOptions(), wishes))
    expect(subjectAltName).toBe(`DNS:swarm-worker, DNS:${stolen.nodeId}.east.${stolen.clusterId}`)
    await expect(call(hub.url, await forge({ ...stolen, ...wishes }))).rejects.toMatchObject(UNTRUSTED)
  })

  it('reads the secrets of a site that shares its root', async () => {
    const { west } = await openSites(caOptions)
    expect(await readSecrets(west, await forge(west.worker))).toEqual(['west-licence', 'west-password'])
  })
})

describe('a site that restarts with other options', requires('tmpfs'), () => {
  it('takes a secret from a running service if the allowlist no longer has it', async () => {
    const site = await addSite(await addHub(), 'west')
    await site.close()
    const reopened = await site.reopen({ services: { backup: {} } })
    await until('the next start of the service', () => site.started.length === 2)
    expect(await readSecrets(reopened, site.worker.clientOptions())).toEqual(['west-licence'])
  })

  it('accepts a token as bytes and a list of URLs, and keeps its service running', async () => {
    const hub = await addHub()
    const site = await addSite(hub, 'west')
    await site.close()
    await hub.deploy('west', { backup: 'next' })
    await site.reopen({ uplink: { ...site.uplink, url: [hub.url], token: Buffer.from(site.uplink.token) } })
    await until('the new input', () => site.read('input') === 'next')
    expect(site.started).toEqual(['backup'])
  })
})

describe('a hub that misbehaves with all its keys', requires('tmpfs'), () => {
  async function openHubAndSite() {
    const hub = await addHub(caOptions)
    return { hub, site: await addSite(hub, 'west') }
  }

  it("cannot read or replace a site's local secrets", async () => {
    const { hub, site } = await openHubAndSite()
    await site.secrets.put('payroll', 'never-granted', { zones: ['work'] })
    await hub.deploy('west', { backup: 'chosen', db: 'replaced', '../db': 'replaced', files: { db: 'payroll' } })
    await until('the new input', () => site.read('input') === 'chosen')
    expect(await readSecrets(site, site.worker.clientOptions())).toEqual(['chosen', 'west-password'])
    await expect(readSecrets(site, await forge(site.worker))).rejects.toMatchObject(UNTRUSTED)
  })

  it('cannot start a service that the site does not allow', async () => {
    const { hub, site } = await openHubAndSite()
    const others = { shell: 'x', constructor: 'x', ['__proto__']: 'x' }
    await hub.deploy('west', others)
    await until('the end of the allowed service', () => site.running.size === 0)
    await hub.deploy('west', { ...others, backup: 'again' })
    await until('its next start', () => site.read('input') === 'again')
    expect(site.started).toEqual(['backup', 'backup'])
    expect(await site.secrets.list()).toMatchObject([{ name: 'db' }, { name: 'hub.backup' }])
  })

  it("cannot impersonate or evict a site's node", async () => {
    const { site } = await openHubAndSite()
    await expect(renewAs(site, await forge(site.worker), {})).rejects.toMatchObject(UNTRUSTED)
    await expect(poseAsServer(site, site.worker)).rejects.toMatchObject(UNVERIFIED)
    await expect(evict(site.worker)).rejects.toMatchObject({ code: 'EVICTION_LIST_UNTRUSTED' })
    expect(site.worker.isEvicted).toBe(false)
  })

  it("cannot crash a site's server by exhausting the memory of its uplink", async () => {
    const { hub, site } = await openHubAndSite()
    // Parsing these 18 MB takes more than the uplink's heap. An uplink asks for the evictions at its start.
    const huge = `{"held":"x","x":[${'{},'.repeat(6_000_000)}{}]}`
    const malicious = createServer(await forge(hub.me), (_request, response) => response.end(huge))
    await Promise.all([site.close(), hub.close()])
    await once(malicious.listen(portOf(hub), '127.0.0.1'), 'listening')
    onTestFinished(() => malicious.close().closeAllConnections())
    const reopened = await site.reopen()
    await until('the crash of the uplink', () => site.problems.some((problem) => problem.includes('crashed')))
    await reopened.ca.evict(site.worker.nodeId)
    const { read } = await addWorker(reopened)
    await until('the start of the service', () => read('input') === 'west-licence')
    expect(read('db')).toBe('west-password')
  })
})
