import fs from 'node:fs'
import { join } from 'node:path'
import { prepareDataDirectory } from '@leastwise/storage/directory/data-directory.ts'
import { describeUnfitPlace } from '@leastwise/storage/directory/replaced-places.ts'
import { IdentityError } from 'leastwise/identity'
import { openCa } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { collectWarnings } from '../../../support/warnings.ts'

const CODE = 'LEASTWISE_NOT_PERSISTENT'

it.each([
  ['.next/standalone/data', 1],
  ['.output/server/data', 1],
  ['node_modules/.pnpm/shop@1.0.0/node_modules/shop/data', 1],
  ['releases/20270104213000', 1],
  ['node_modules/.cache/data', 0],
  ['releases/data', 0],
  ['data', 0],
])('two starts in the existing directory %s give %i warnings', (place, count) => {
  const warnings = collectWarnings(CODE)
  const path = join(tempDir(), place)
  fs.mkdirSync(path, { recursive: true, mode: 0o700 })
  prepareDataDirectory(path, 'block', IdentityError)
  prepareDataDirectory(path, 'block', IdentityError)
  expect(warnings()).toHaveLength(count)
})

it('a link out of a release gets no warning, and a link into one does', requires('symlinks'), () => {
  const [warnings, root] = [collectWarnings(CODE), tempDir()]
  for (const folder of ['releases/20270104213000', 'shared']) fs.mkdirSync(join(root, folder), { recursive: true })
  fs.symlinkSync(join(root, 'releases/20270104213000'), join(root, 'current'))
  fs.symlinkSync(join(root, 'shared'), join(root, 'current/shared'))
  prepareDataDirectory(join(root, 'current/shared/data'), 'block', IdentityError)
  expect(warnings()).toEqual([])
  expect(() => prepareDataDirectory(join(root, 'current/data'), 'block', IdentityError)).toThrow('lies in releases/')
  prepareDataDirectory(join(root, 'current/data'), 'identity', IdentityError)
  expect(warnings()).toEqual([expect.stringContaining('lies in releases/20270104213000')])
})

it('a volume below .next gets no warning', () => {
  const [warnings, path] = [collectWarnings(CODE), join(tempDir(), '.next/volume')]
  fs.mkdirSync(path, { recursive: true, mode: 0o700 })
  fakeFs('statSync', (asked, real) =>
    String(asked).endsWith('volume') ? Object.assign(real() as fs.Stats, { dev: -1 }) : real(),
  )
  prepareDataDirectory(path, 'block', IdentityError)
  expect(describeUnfitPlace(join(path, 'new'))).toBe(null)
  expect(warnings()).toEqual([])
})

it('a place that cannot be examined stops no start', async () => {
  const warnings = collectWarnings(CODE)
  vi.stubEnv('NODE_ENV', 'production')
  onTestFinished(() => void vi.unstubAllEnvs())
  fakeFs('statfsSync', () => {
    throw Object.assign(new Error('access is restricted'), { code: 'ERR_ACCESS_DENIED' })
  })
  await using ca = await openCa({ directory: tempDir() })
  expect(ca.trustBundle).toContain('CERTIFICATE')
  expect(warnings()).toEqual([])
})

describe('a new CA', requires('POSIX'), () => {
  const [OVERLAY, EXT4] = [0x794c7630, 0xef53]
  it.each([
    ["in a container's layer", OVERLAY, 'production', 'data', 1],
    ['on a volume', EXT4, 'production', 'data', 0],
    ['outside production', OVERLAY, 'test', 'data', 0],
    ['in the temporary folder', OVERLAY, 'production', 'tmp/data', 0],
  ])('%s', async (_, type, mode, place, count) => {
    const [warnings, root] = [collectWarnings(CODE), tempDir()]
    fs.mkdirSync(join(root, 'tmp'))
    vi.stubEnv('NODE_ENV', mode).stubEnv('TMPDIR', join(root, 'tmp'))
    onTestFinished(() => void vi.unstubAllEnvs())
    fakeFs('statfsSync', (_path, real) => Object.assign(real() as fs.StatsFs, { type }))
    await (await openCa({ directory: join(root, place) })).close()
    expect(warnings()).toHaveLength(count)
  })
})
