// Debian 11 has systemd 247, which ignores a newer setting, and refuses a unit with a newer specifier such as `%d`.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { ROOT } from '../../../test/architecture/repository.ts'
import { blocks } from '../../../test/docs/blocks.ts'

/** Before you add a setting, find it in the manual of systemd 247. */
const SETTINGS_OF_247 = `After CapabilityBoundingSet DynamicUser Environment ExecStart KillMode LoadCredential OOMPolicy
  PrivateDevices ProtectHome RemoveIPC Restart RestartSec RestrictAddressFamilies RestrictNamespaces StateDirectory
  SystemCallFilter TimeoutStopSec User WantedBy Wants WorkingDirectory`.split(/\s+/)

const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')

it.each([
  ['the SDK', blocks(read('docs/operations/deploy.md')).find(({ text }) => text.includes('[Service]'))!.text],
  ['the manager', read('manager/examples/leastwise.service')],
])('the unit of %s has only settings of systemd 247, and no specifier', (_name, unit) => {
  const settings = unit.match(/^\w+(?==)/gm)!
  expect(settings).toContain('ExecStart')
  expect(settings.filter((setting) => !SETTINGS_OF_247.includes(setting))).toEqual([])
  expect(unit).not.toMatch(/%\w/)
})
