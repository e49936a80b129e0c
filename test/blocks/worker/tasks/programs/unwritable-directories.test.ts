import { statSync } from 'node:fs'
import { expect, it } from 'vitest'
import { readRequest } from '../../../../../blocks/worker/src/tasks/programs/program-request.ts'
import { findUnwritable } from '../../../../../blocks/worker/src/tasks/programs/unwritable-directories.ts'
import { requires } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'

it('a private workspace counts as unwritable only for another user than its owner', requires('POSIX'), () => {
  const workspace = tempDir()
  const owner = statSync(workspace).uid
  const request = readRequest('true', [], { cwd: workspace })
  expect(findUnwritable(request, owner)).toEqual([])
  expect(findUnwritable(request, owner + 1)).toEqual([`${workspace} (cwd)`])
})
