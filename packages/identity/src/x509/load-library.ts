// This is the only file that imports `@peculiar/x509`, because the polyfill `reflect-metadata` must be loaded first.
import 'reflect-metadata'

export { Pkcs10CertificateRequest, X509Certificate, X509Crl } from '@peculiar/x509'
