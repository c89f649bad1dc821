// A source and a standby of three nodes, secured as in docs/production.md.
import { randomUUID } from 'node:crypto';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { directory, finish, startAsKafka, startNode } from './harness.js';
/** @import { TestContext } from 'node:test' */

/** Writes a file that only its owner can read. @param {string} name @param {string} text @returns {string} its path */
function secret(name, text) {
  const path = join(directory, name);
  writeFileSync(path, text, { mode: 0o600 });
  return path;
}

/** Creates a site's CA, and a certificate that it has signed. @param {string} site */
async function certificates(site) {
  const [ca, caKey, keystore] = ['ca.pem', 'ca.key', 'node.pem'].map((name) => secret(`${site}-${name}`, ''));
  const request = (/** @type {string[]} */ ...args) =>
    finish('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc', '-days', '365', ...args]);
  await request('-subj', `/CN=${site}-ca`, '-keyout', caKey, '-out', ca);
  await request('-subj', `/CN=${site}`, '-CA', ca, '-CAkey', caKey, '-keyout', keystore, '-out', keystore,
    '-addext', 'basicConstraints=CA:false', '-addext', 'subjectAltName=IP:127.0.0.1,IP:127.0.0.3');
  return { ca, keystore };
}

/** @param {string} user */
const passwordOf = (user) => `${user}-secret`;

/** The properties that a node needs to authenticate as a user. @param {string} ca @param {string} user */
const login = (ca, user) => `ssl.truststore.location=${ca}
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${user}" password="${passwordOf(user)}";
`;

/** @param {string} ca @param {string} user */
const clientProperties = (ca, user) => `security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n${login(ca, user)}`;

/** @param {{ ca: string, keystore: string }} files @param {string} user the nodes' own */
const serverProperties = ({ ca, keystore }, user) => `listeners=SASL_SSL://127.0.0.1:0
ssl.keystore.location=${keystore}
authorizer=acl
super.users=User:broker;User:admin
${login(ca, user)}`;

/** The CLI and kcat as a super user of a site. @param {string} bootstrap @param {string} ca @param {string} user */
function clientsOf(bootstrap, ca, user) {
  const properties = clientProperties(ca, user);
  const config = secret(`${user}.properties`, properties);
  const settings = ['security.protocol=SASL_SSL', `ssl.ca.location=${ca}`, 'sasl.mechanism=SCRAM-SHA-512', `sasl.username=${user}`, `sasl.password=${passwordOf(user)}`];
  return {
    properties,
    /** @param {...string} args */
    admin: (...args) => finish('tidemark', [...args, '--bootstrap', bootstrap, '--command-config', config]),
    /** @param {string[]} args @param {string} [input] */
    kcat: (args, input) => finish('kcat', ['-b', bootstrap, '-q', ...settings.flatMap((s) => ['-X', s]), ...args], input),
  };
}

/** Starts a source with TLS, SCRAM and ACLs. Its mirror user can only read. @param {TestContext} t */
export async function startSecuredSource(t) {
  const files = await certificates('source');
  const site = await startAsKafka(t, { ...files, config: secret('source.properties', serverProperties(files, 'admin')) });
  const clients = clientsOf(site.kafka, files.ca, 'admin');
  const grant = (/** @type {string[]} */ ...args) => clients.admin('acl', 'add', '--allow-principal', 'User:mirror', ...args);
  await clients.admin('user', 'add', 'mirror', '--password', passwordOf('mirror'));
  await grant('--topic', '*', '--operation', 'read,describe-configs');
  await grant('--group', '*', '--cluster', '--operation', 'describe,describe-configs');
  await grant('--transactional-id', '*', '--operation', 'describe');
  return Object.assign(site, clients, { mirrorConfig: secret('mirror.properties', clientProperties(files.ca, 'mirror')) });
}

/**
 * Starts three nodes with SASL_SSL, HTTPS with tokens, and TLS for the quorum. They have the source's users.
 * @param {TestContext} t @param {...string} settings
 */
export async function startSecuredStandby(t, ...settings) {
  const files = await certificates('standby');
  const tokens = { admin: randomUUID(), read: randomUUID() };
  const adminToken = secret('admin.token', tokens.admin);
  const config = secret('standby.properties', serverProperties(files, 'broker') + [
    'default.replication.factor=3', 'min.insync.replicas=2',
    `http.token.file=${adminToken}`, `http.read.token.file=${secret('read.token', tokens.read)}`,
    ...['http', 'metadata'].flatMap((port) => [`${port}.ssl.keystore.location=${files.keystore}`, `${port}.ssl.truststore.location=${files.ca}`]),
    ...settings,
  ].join('\n'));
  const nodes = [];
  for (const id of [1, 2, 3]) {
    const options = ['--config', config, '--node-id', String(id), '--data-dir', mkdtempSync(join(directory, 'node-')), ...id > 1 ? ['--join', nodes[0].http] : []];
    const node = { id, ...await startNode(t, ...options) };
    node.url = `https://${node.http}/`;
    node.startAgain = async () => Object.assign(node, await startNode(t, ...options, '--http', node.http, '--listen', node.kafka), { url: node.url });
    nodes.push(node);
  }
  const clients = clientsOf(nodes.map((node) => node.kafka).join(), files.ca, 'broker');
  for (const user of ['admin', 'mirror']) await clients.admin('user', 'add', user, '--password', passwordOf(user));
  return {
    ...clients, nodes, tokens,
    /** Runs a command of the admin API. @param {...string} args */
    operate: (...args) => finish('tidemark', [...args, '--api', nodes.map((node) => node.url).join(), '--ca-file', files.ca, '--token-file', adminToken]),
  };
}
