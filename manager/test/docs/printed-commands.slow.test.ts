// Commands in messages and in the text of pages. Each is taken from where it is printed, and must lose nothing.
import { exec } from 'node:child_process'
import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { openManager } from 'leastwise'
import { openCa, openIdentity } from 'leastwise/identity/node'
import { openKeyFile } from 'leastwise/identity/node/parts'
import { generateUnlockKey, openJournal } from 'leastwise/raftlog/node'
import { directorySource } from 'leastwise/trust/node'
import { describe, expect, it } from 'vitest'
import { findProxy } from '../../../blocks/mtls/src/http/proxy-variables.ts'
import { NO_ISOLATION_CAPABILITIES } from '../../../blocks/worker/src/isolation/isolation-capabilities.ts'
import { locateRequest, readRequest } from '../../../blocks/worker/src/tasks/programs/program-request.ts'
import { machineOptions, memoryCa } from '../../../test/blocks/machine/support.ts'
import { blocks } from '../../../test/docs/blocks.ts'
import { setProxyVariables } from '../../../test/support/forward-proxy.ts'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { operate } from '../cluster/support/operator-command.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const readPage = (page: string): string => readFileSync(join(ROOT, page), 'utf8')
const printedIn = (page: string, start: string): string => new RegExp(`(?<=\`)${start}[^\`]*`).exec(readPage(page))![0]

async function remedyOf(work: () => unknown, command: RegExp): Promise<string> {
  const message = await Promise.resolve()
    .then(work)
    .then(() => 'no error', String)
  expect(message).toMatch(command)
  return command.exec(message)![0]
}

function openShell() {
  const cwd = tempDir()
  const env = { PATH: `${ROOT}/node_modules/.bin:${process.env['PATH']}`, HOME: cwd }
  const sh = async (command: string): Promise<string> =>
    (await promisify(exec)(`set -e; umask 022; ${command}`, { cwd, env })).stdout
  return { sh, at: (name: string): string => join(cwd, name) }
}

describe('the conversion of a key file', requires('openssl'), () => {
  it.each([
    'openssl pkey -in key -aes256 -passout pass:heron -out FILE',
    'openssl pkcs12 -export -in root -inkey key -passout pass:heron -out FILE',
  ])('keeps the key, and hides it from other users: %s', async (create) => {
    const { sh, at } = openShell()
    await sh(`openssl req -x509 -newkey ed25519 -nodes -days 3650 -subj /CN=shop -keyout key -out root; ${create}`)
    const root = readFileSync(at('root'), 'utf8')
    const open = async (name: string) => await memoryCa({ root, key: readFileSync(at(name)) })
    // A user types the passphrase.
    await sh(`${await remedyOf(() => open('FILE'), /openssl .*/)} -passin pass:heron`)
    expect([(await open('NEW')).trustBundle, statSync(at('NEW')).mode & 0o777]).toEqual([root, 0o600])
  })

  it('removes an extra layer of base64', async () => {
    const [{ sh }, { trustBundle }] = [openShell(), await memoryCa()]
    const command = await remedyOf(() => memoryCa({ root: btoa(trustBundle), key: '' }), /base64 -d/)
    expect(await sh(`echo ${btoa(trustBundle)} | ${command}`)).toBe(trustBundle)
  })
})

describe('chmod', () => {
  it.each([
    ['.', 0o777],
    ['ca.state', 0o666],
    ['identity.key', 0o666],
  ])('on %s keeps the CA and the identity', async (name, mode) => {
    const [{ sh, at }, machine] = [openShell(), machineOptions(await memoryCa())]
    const openIds = async () => {
      await using ca = await openCa({ directory: at('.') })
      await using identity = await openIdentity({ ...machine, directory: at('.') })
      return [ca.clusterId, identity.certificate]
    }
    const before = await openIds()
    chmodSync(at(name), mode)
    await sh(`${await remedyOf(openIds, /chmod \d+/)} ${name}`)
    expect(await openIds()).toEqual(before)
  })

  it('is not advised for a directory such as /tmp', async () => {
    const directory = tempDir()
    writeFileSync(join(directory, 'other'), '')
    chmodSync(directory, 0o1777)
    await expect(openCa({ directory })).rejects.toThrow(/its files; choose a new directory$/)
  })

  it('hides a path from a task, and leaves it to its group', async () => {
    const { sh, at } = openShell()
    await sh('chmod 755 .; mkdir data')
    const capabilities = { ...NO_ISOLATION_CAPABILITIES, root: true, levels: ['uid'] } as const
    const locate = () => locateRequest(readRequest('true', [], { cwd: at('.'), hide: [at('data')] }), capabilities)
    await sh(`${await remedyOf(locate, /chmod \S+/)} data`)
    expect(locate).not.toThrow()
    expect(statSync(at('data')).mode & 0o777).toBe(0o750)
  })
})

it('chown keeps a key file and its mode', requires('root'), async () => {
  const [{ sh, at }, machine] = [openShell(), machineOptions(await memoryCa())]
  const openCertificate = async (): Promise<string> => {
    await using identity = await openIdentity({ ...machine, directory: at('.') })
    return identity.certificate
  }
  const before = await openCertificate()
  await sh('chown 4711 identity.key')
  await sh(`chown ${await remedyOf(openCertificate, /\d+(?= \(chown\))/)} identity.key`)
  expect([await openCertificate(), statSync(at('identity.key')).mode & 0o777]).toEqual([before, 0o600])
})

it("chown and chmod make a key file's directory usable, and keep its other files", requires('root'), async () => {
  const { sh, at } = openShell()
  const open = async () => await (await openKeyFile(at('node.key'))).close()
  await sh('echo heron > other; chown 4711:4712 . other; chmod 775 .')
  await sh(`chown ${await remedyOf(open, /(?<=its directory.*)\d+(?= \(chown\))/)} .`)
  await sh(`${await remedyOf(open, /chmod [^)]+/)} .`)
  await open()
  expect(await sh('ls -dn . other; cat other')).toMatch(/^drwxr-xr-x.* 0 +4712 .*\n-rw-r--r--.* 4711 +4712 .*\nheron/)
})

it('the variables for a forward proxy name it, its login and its exceptions', async () => {
  const { text } = blocks(readPage('manager/docs/operations/deploy.md')).find((block) =>
    block.text.includes('HTTPS_PROXY'),
  )!
  const variables = (await openShell().sh(`${text}\nenv`)).matchAll(/^(\w+_PROXY)=(.*)/gm)
  setProxyVariables(Object.fromEntries([...variables].map(([, name, value]) => [name!, value!])))
  const proxyOf = (host: string) => findProxy(new URL(`https://${host}`))
  expect(proxyOf('shop.example')).toMatchObject({ origin: 'http://proxy.example:3128' })
  expect(JSON.stringify(proxyOf('shop.example'))).toContain(btoa('USER:PASSWORD'))
  expect(['vault.corp.example', 'db.internal'].map(proxyOf)).toEqual([null, null])
})

it('the copy of a journal has its events, also after the repair of lost modes', async () => {
  const { sh, at } = openShell()
  const options = { unlockKey: generateUnlockKey(), initial: 0, evolve: (sum: number, more: number) => sum + more }
  const addOne = async (name: string): Promise<number> => {
    await using journal = await openJournal({ ...options, directory: at(name) })
    await journal.append(1)
    return journal.state
  }
  await addOne('journal')
  await sh(`${printedIn('docs/guides/journals.md', 'cp ')} journal DIRECTORY`)
  expect(await addOne('DIRECTORY')).toBe(2)
  await sh('chmod -R a+rwX DIRECTORY')
  await expect(addOne('DIRECTORY')).rejects.toThrow()
  await sh(printedIn('docs/reference/errors.md', 'chmod -R '))
  expect(await addOne('DIRECTORY')).toBe(3)
})

describe("the operators' directory trust", requires('GNU tar', 'git'), () => {
  it('gives an archive with the signatures, and without a key', async () => {
    const { sh, at } = openShell()
    await operate(['trust', 'init', at('trust')])
    await sh(printedIn('manager/docs/guides/signed-work.md', 'tar '))
    const root = await directorySource(at('trust.tar')).fetch('root.json', 100_000)
    expect(Buffer.from(root!)).toEqual(readFileSync(at('trust/public/root.json')))
    expect(await sh('tar -tf trust.tar')).not.toContain('.key')
  })

  it("keeps its keys if the timer's commands run beside it", async () => {
    const { sh, at } = openShell()
    await using _manager = await openManager({ directory: at('manager'), listen: '127.0.0.1:0' })
    await operate(['trust', 'init', at('trust')])
    await sh('mkdir tmp; cd trust; git init; git add public; git -c user.name=a -c user.email=a@example commit -m one')
    const keys = readdirSync(at('trust/keys'))
    const { signed } = JSON.parse(readFileSync(at('trust/public/root.json'), 'utf8')) as {
      signed: { roles: { timestamp: { keyids: [string] } } }
    }
    const commands = blocks(readPage('manager/docs/guides/signed-work.md'))
      .find(({ text }) => text.includes('git clone'))!
      .text.replace(/--manager .*\.pem/, '--data manager')
      .replace('/etc/leastwise', 'trust/keys')
    const variables = `export TMPDIR=$PWD/tmp OPERATORS_REPOSITORY=trust ID=${signed.roles.timestamp.keyids[0]}`
    expect(await sh(`${variables}; ${commands}`)).toContain('published')
    expect([readdirSync(at('trust/keys')), await sh('find tmp -name "*.key"')]).toEqual([keys, ''])
  })
})
