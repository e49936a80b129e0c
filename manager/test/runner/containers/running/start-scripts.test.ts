import { describe, expect, it } from 'vitest'
import { inspectStart } from '../../../../packages/runner/src/containers/running/start-scripts.ts'

/** The files of an image. A text that starts with an arrow is a link. */
const FILES: Readonly<Record<string, string>> = {
  '/usr/bin/entry.sh': '#!/bin/sh\n# This needs no /sbin/init.\ngit init\nexec "$@"\n',
  '/usr/bin/start': '#!/usr/bin/env bash\nprepare\nexec \\\n  /opt/second "$@"\n',
  '/opt/second': '#!/bin/sh\nexec s6-svscan /etc/services\n',
  '/app/variable.sh': 'FIRST=/sbin/my_init\nexec $FIRST\n',
  '/app/picky': '#!/bin/sh\n[ "$$" -ne 1 ] && exit 100\n',
  '/app/cli': '#!/usr/bin/env node\nrequire("/app/init")\n',
  '/boot': '->/lib/systemd/systemd',
  '/linked': '->/usr/bin/start',
  '/loop': '#!/bin/sh\nexec /loop\n',
}

async function inspect(...words: readonly string[]) {
  const paths: string[] = []
  const start = await inspectStart({ words, workingDirectory: '/app', searchPath: '/bin:/usr/bin' }, async (path) => {
    paths.push(path)
    const text = await Promise.resolve(FILES[path])
    if (text === undefined) return null
    return text.startsWith('->') ? { text: '', target: text.slice(2) } : { text, target: '' }
  })
  return { ...start, paths }
}

describe('the start of a container', () => {
  it.each([
    ['/init'],
    ['tini', '--', 'server'],
    ['busybox', 'init'],
    ['/usr/bin/env', 'A=b', '/sbin/init'],
    ['sh', '-c', 'prepare && exec dumb-init server'],
    ['start'],
    ['entry.sh', '/init'],
    ['bash', 'variable.sh'],
    ['./picky'],
    ['/boot'],
    ['/linked'],
  ])('%s %s %s has its own init', async (...words) => {
    expect(await inspect(...words)).toMatchObject({ hasOwnInit: true })
  })

  it.each([
    [['server', '--init'], false],
    [['./cli'], false],
    [['entry.sh', 'node', 'server.js'], true],
    [['sh', '-c', 'terraform init && server'], true],
    [['npm', 'start'], true],
    [['/loop'], true],
    [[], false],
  ])('%j has no init of its own', async (words, hasWrapper) => {
    expect(await inspect(...words)).toMatchObject({ hasOwnInit: false, hasWrapper })
  })

  it('a command cannot make the worker read many files', async () => {
    const { paths } = await inspect(...Array.from({ length: 1000 }, (_, at) => `/bin/${at}`))
    expect(paths).toHaveLength(32)
  })
})
