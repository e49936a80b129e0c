import { Code, ConnectError, type ServiceImpl } from '@connectrpc/connect'
import { requireCaller } from '../access.ts'
import type { Metadata } from '../gen/leastwise/v1/metadata_pb.ts'
import { validateTextField } from '../wire/fields.ts'
import type { MetadataPort } from './port.ts'
import { OneStreamPerNode, ServerStream } from './server-stream.ts'
import { waitingOf } from './waiting.ts'

const encodeMetadataPart = (part: Uint8Array): readonly { readonly part: Uint8Array }[] => [{ part }]

/** Serves the metadata that the operators have signed. */
export function metadataService(metadata: MetadataPort): ServiceImpl<typeof Metadata> {
  const streams = new OneStreamPerNode('metadata')
  return {
    fetch: ({ name }, context) =>
      new ServerStream(context, (stream) => {
        if (metadata.isEmpty?.() === true) throw new ConnectError('there is no signed metadata', Code.Unimplemented)
        const wanted = validateTextField(name, 'caller', 'name of the file')
        stream.replace(streams, requireCaller(context).nodeId)
        return { values: metadata.read(wanted, waitingOf(stream)), encode: encodeMetadataPart }
      }),
  }
}
