import { expect, it } from 'vitest'
import { formatWork } from '../../packages/console/src/views/tasks.ts'

it.each([
  ['/usr/bin/psql', '/usr/bin/psql'],
  ['PGPASSWORD=hunter2 psql -h db', 'PGPASSWORD...'],
  ['mysql -phunter2', 'mysql...'],
  ['mysql\t-phunter2', 'mysql...'],
  ['-phunter2', '...'],
  ['postgres://shop:hunter2@db/shop', 'postgres...'],
])('the console shows the program %j as %j', (program, shown) => {
  expect(formatWork({ command: [program, 'an argument'], secrets: [] })).toBe(shown)
})

it('the console hides a join token that was given as the program', () => {
  expect(formatWork({ command: [`SWMTKN-1-${'a'.repeat(50)}-${'b'.repeat(25)}`], secrets: [] })).not.toContain('bbb')
})
