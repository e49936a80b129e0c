import { describe, expect, it } from 'vitest'
import { userEndCommand } from '../../../../blocks/worker/src/processes/user-end.ts'

// These tests only inspect the command. If it ran for a wrong user, it would kill processes of this machine.
describe('the command that kills all processes of a user', () => {
  it.each([0, 1, -1, 1000, 65_534, 1_900_000_000, 2_000_299_999, 2_147_300_000, Number.NaN, 2_000_300_005.5])(
    'is refused for the uid %d, which no task can have',
    (uid) => {
      expect(() => userEndCommand(uid, '/usr/bin/setpriv', '/bin/sh')).toThrow(RangeError)
    },
  )

  it('switches to that user before it signals any process', () => {
    const [program, args] = userEndCommand(2_000_300_005, '/usr/bin/setpriv', '/bin/sh')
    expect([program, args.slice(2)]).toEqual(['/bin/sh', ['sh', '/usr/bin/setpriv', '2000300005', '/bin/sh']])
    const [, steps = ''] = args
    expect(steps.startsWith('test "$2" -ge 2000000000 || exit 1\n')).toBe(true)
    expect(steps.indexOf('exec "$1" --reuid="$2" --regid="$2"')).toBeGreaterThan(0)
    expect(steps.match(/\bkill\b/g)).toHaveLength(1)
    expect(steps.indexOf('kill')).toBeGreaterThan(steps.indexOf('--reuid'))
  })
})
