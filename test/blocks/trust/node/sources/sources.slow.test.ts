import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { directorySource, httpSource } from '../../../../../blocks/trust/src/node/index.ts'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'

const text = (bytes: Uint8Array | null): string | null => (bytes === null ? null : Buffer.from(bytes).toString())

async function serve(answer: RequestListener): Promise<string> {
  const server = createServer(answer)
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done))
  onTestFinished(() => {
    server.closeAllConnections()
    server.close()
  })
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}/v2/name/_trust/tuf/`
}

describe('metadata in a directory', () => {
  it('is read up to one byte more than is wanted, and null when there is none', async () => {
    const directory = tempDir()
    mkdirSync(join(directory, 'targets'))
    writeFileSync(join(directory, 'targets/releases.json'), '0123456789')
    const source = directorySource(directory)
    expect(text(await source.fetch('targets/releases.json', 10))).toBe('0123456789')
    expect(text(await source.fetch('targets/releases.json', 4))).toBe('01234')
    expect(await source.fetch('root.json', 10)).toBeNull()
    expect(await source.fetch('targets/releases.json/x', 10)).toBeNull()
  })

  it('is nothing outside of that directory, and nothing that never ends', requires('POSIX'), async () => {
    const directory = tempDir()
    const inner = join(directory, 'inner')
    mkdirSync(inner)
    writeFileSync(join(directory, 'secret'), 'x')
    execFileSync('mkfifo', [join(inner, 'pipe.json')])
    symlinkSync('/dev/zero', join(inner, 'zero.json'))
    const source = directorySource(inner)
    expect(await source.fetch('../secret', 10)).toBeNull()
    expect(await source.fetch(`/${directory}/secret`, 10)).toBeNull()
    for (const name of ['pipe.json', 'zero.json', '.']) await expect(source.fetch(name, 10)).rejects.toThrow(/./)
  })
})

describe('metadata in a tar file', requires('GNU tar'), () => {
  const longName = `${'r'.repeat(120)}.json`
  const made = (...args: readonly string[]): string => {
    const directory = tempDir()
    mkdirSync(join(directory, 'trust/public/targets'), { recursive: true })
    for (const name of ['timestamp.json', 'targets/releases.json', longName])
      writeFileSync(join(directory, 'trust/public', name), `of ${name}`)
    execFileSync('tar', ['-cf', 'trust.tar', ...args], { cwd: directory })
    return join(directory, 'trust.tar')
  }

  it.each([
    ['--format=gnu', '-C', 'trust/public', '.'],
    ['--format=pax', '-C', 'trust/public', '.'],
    ['--format=gnu', 'trust'],
  ])('is read like that of a directory: %s %s %s', async (...args) => {
    const source = directorySource(made(...args))
    for (const name of ['timestamp.json', 'targets/releases.json', longName])
      expect(text(await source.fetch(name, 1000))).toBe(`of ${name}`)
    expect(text(await source.fetch('timestamp.json', 4))).toBe('of ti')
    for (const name of ['root.json', 'targets', '../timestamp.json']) expect(await source.fetch(name, 10)).toBeNull()
  })

  it('has the file that was added last, and an error when it is something else', async () => {
    const path = made('-C', 'trust/public', '.')
    writeFileSync(join(path, '../timestamp.json'), 'newer')
    execFileSync('tar', ['-rf', path, '-C', join(path, '..'), './timestamp.json'])
    expect(text(await directorySource(path).fetch('timestamp.json', 10))).toBe('newer')
    for (const content of ['', 'hello', readFileSync(path).subarray(0, 700)]) {
      writeFileSync(path, content)
      await expect(directorySource(path).fetch('timestamp.json', 10)).rejects.toThrow('tar file without compression')
    }
  })
})

describe('metadata of a server', requires('fetch'), () => {
  it('lies below its URL', async () => {
    const url = await serve((request, response) => response.end(request.url))
    expect(text(await httpSource(url).fetch('1.root.json', 100))).toBe('/v2/name/_trust/tuf/1.root.json')
    expect(text(await httpSource(url.slice(0, -1)).fetch('targets/releases.json', 100))).toBe(
      '/v2/name/_trust/tuf/targets/releases.json',
    )
  })

  it.each([
    [404, null],
    [403, null],
    [500, 'status 500'],
    [401, 'status 401'],
  ])('is missing or cannot be had when it answers %i', async (status, problem) => {
    const source = httpSource(await serve((_, response) => response.writeHead(status).end('text')))
    if (problem === null) expect(await source.fetch('x', 10)).toBeNull()
    else await expect(source.fetch('x', 10)).rejects.toThrow(problem)
  })

  it('is let go when it does not end', async () => {
    let closed = (): void => undefined
    const gone = new Promise<void>((done) => {
      closed = done
    })
    const url = await serve((_, response) => {
      const timer = setInterval(() => response.write('x'.repeat(1000)), 1)
      response.on('close', () => {
        clearInterval(timer)
        closed()
      })
    })
    expect((await httpSource(url).fetch('x', 5000))?.length).toBe(5001)
    await gone
  })

  it('is waited for no longer once its caller has ended that', async () => {
    const stop = new AbortController()
    const source = httpSource(
      await serve(() => {
        stop.abort()
      }),
      { signal: stop.signal },
    )
    for (let time = 0; time < 2; time += 1)
      await expect(source.fetch('x', 10)).rejects.toMatchObject({ name: 'AbortError' })
  })
})
