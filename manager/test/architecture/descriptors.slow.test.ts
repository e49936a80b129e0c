import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { runInNewContext } from 'node:vm'
import { createFileRegistry, type DescFile, toBinary } from '@bufbuild/protobuf'
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt'
import { describe, expect, it } from 'vitest'
import { inPackages, ROOT, readText } from '../../../test/architecture/repository.ts'

const { decodeDescriptor, RUNTIME_CODE } = (await import(join(ROOT, 'manager/tools/descriptors.mjs'))) as {
  decodeDescriptor: (base64: string) => string
  RUNTIME_CODE: string
}

describe('a descriptor of Protocol Buffers that the build has decoded', () => {
  const script = `${RUNTIME_CODE.replace(/^import .*$/m, '').replace('export ', '')}; decodedFileDesc`
  const decodedFileDesc = runInNewContext(script, { createFileRegistry }) as (
    json: string,
    imports: DescFile[],
  ) => DescFile
  const files = ['external/src/kms', 'external/src/etcd', 'swarm/src'].flatMap((folder) =>
    readdirSync(join(ROOT, inPackages(folder), 'gen'), { recursive: true, encoding: 'utf8' })
      .filter((path) => path.endsWith('_pb.ts'))
      .map((path) => join(inPackages(folder), 'gen', path)),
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
