import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { createFileRegistry, type DescFile, toBinary } from '@bufbuild/protobuf'
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt'
import { describe, expect, it } from 'vitest'
import { ROOT, readText } from './repository.ts'

const { withEagerFunctions } = (await import(join(ROOT, 'tools/eager-functions.mjs'))) as {
  withEagerFunctions: (code: string, path: string, names: ReadonlySet<string>) => string
}
const { decodeDescriptor, RUNTIME_CODE } = (await import(join(ROOT, 'tools/bundle-descriptors.mjs'))) as {
  decodeDescriptor: (base64: string) => string
  RUNTIME_CODE: string
}

describe('functions that V8 compiles at once', () => {
  const code = `/*! A notice */
    var early = twice$1(2)
    function twice$1(n) { return n === 0 ? 0 : [2].map((two) => two)[0] + twice$1(n - 1) }
    function rare() { return [1].map((one) => one) }
    var parts = { open: async () => () => 1, close() { return 'é' }, get size() { return 3 } }
    class Box { open() { return 4 } }
    JSON.stringify([early, twice$1.name, rare(), parts.open.name, parts.close(), parts.size, new Box().open()])`
  const eager = withEagerFunctions(code, 'manager/core.js', new Set(['twice', 'open', 'close', 'size']))

  it('are the listed functions and their callbacks', () => {
    expect(eager).toMatch(/^\/\*! A notice \*\/\s+var twice\$1 = \(function twice\$1\(n\) /)
    expect(eager).toContain('.map(((two) => two))')
    expect(eager).toContain('open: (async () => (() => 1))')
    expect(eager).toContain('function rare() { return [1].map((one) => one) }')
  })

  it('keep their names and results, also if they are called above their declaration', () => {
    expect(runInNewContext(eager)).toBe('[4,"twice$1",[1],"open","é",3,4]')
  })
})

describe('a descriptor of Protocol Buffers that the build has decoded', () => {
  const script = `${RUNTIME_CODE.replace(/^import .*$/m, '').replace('export ', '')}; decodedFileDesc`
  const decodedFileDesc = runInNewContext(script, { createFileRegistry }) as (
    json: string,
    imports: DescFile[],
  ) => DescFile
  const files = ['raftlog', 'raftlog-etcd', 'swarm'].flatMap((name) =>
    readdirSync(join(ROOT, 'packages', name, 'src/gen'), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('_pb.ts'))
      .map((path) => join('packages', name, 'src/gen', path)),
  )
  /** All that the library derives from a descriptor. Links to other descriptors become their names. */
  const derived = (file: DescFile): string =>
    JSON.stringify(file, (key, value: unknown) => {
      const isLink = /^(dependencies|enum|file|input|message|oneof|output|parent)$/.test(key) && value !== undefined
      return key === 'proto' ? undefined : isLink ? [value as object].flat().map(String).join() : value
    })

  it.each(files)("equals the library's own, for %s", async (path) => {
    const exported = Object.entries((await import(join(ROOT, path))) as Record<string, DescFile>)
    const [, expected] = exported.find(([name]) => name.startsWith('file_'))!
    const base64 = /fileDesc\("([^"]+)"/.exec(readText(path))![1]!
    const decoded = decodedFileDesc(decodeDescriptor(base64), expected.dependencies)
    expect(derived(decoded)).toBe(derived(expected))
    expect(toBinary(FileDescriptorProtoSchema, decoded.proto)).toEqual(
      toBinary(FileDescriptorProtoSchema, expected.proto),
    )
  })
})
