import { Option, type Command } from 'commander';
import type { InitOptions } from '../init/request.ts';
import type { CliOutput, Done } from '../output.ts';

const collect = (value: string, earlier: readonly string[] = []): string[] => [...earlier, value];

/** Adds `sailring init`, which generates all files of a site. */
export function addInit(program: Command, out: CliOutput, done: Done): void {
  program
    .command('init')
    .summary('generate configuration, keys and service files for a cluster')
    .description(
      'Writes a folder for each host of a cluster, with its configuration, certificate, keys, systemd unit and keepalived file, and writes the files for Prometheus and a sprayer. Run the command again to add or remove hosts; it remembers the options and keeps your edits. The other files follow the ports and paths of each peer.yaml, so also run it again after you edit one.',
    )
    .argument(
      '[host...]',
      'name=address: the name of the peer, and the address at which other peers reach it',
    )
    .option(
      '--public <address>',
      'host or host:port that SIP clients use: the sprayer (L4 load balancer), or a DNS name for all hosts',
    )
    .option(
      '--sip-server <address>',
      'SIP server of each host: a port on loopback, self:port for the address of the host, or host:port',
    )
    .option('--http-server <address>', 'HTTP server of each host, in the same forms')
    .option('--demo', 'run the demo application instead of your own servers')
    .option(
      '--floating <address>',
      'floating IP address for clients, which keepalived moves between the hosts; add /length if the network is not /24 (IPv6: /64)',
    )
    .option(
      '--floating-internal <address>',
      'floating IP address that the SIP servers use as their outbound proxy',
    )
    .option(
      '--sprayer-internal <address>',
      'IP address of the sprayer for remote SIP servers, which saves the ringing calls of a dead host',
    )
    .option('--interface <name>', 'network interface for the floating addresses (default: eth0)')
    .addOption(
      new Option(
        '--front-end <program>',
        'write the files for a sprayer on a separate machine',
      ).choices(['haproxy', 'nftables', 'nginx']),
    )
    .option('--rtpengine', 'relay the media of calls through an rtpengine on each host')
    .option(
      '--rtpengine-public <name=address>',
      'second IP address of a host, to which clients send media; repeat it for each host',
      collect,
    )
    .option(
      '--rtpengine-nat <name=address>',
      'public IP address of a host behind one-to-one NAT, to which clients send media; repeat it for each host',
      collect,
    )
    .option('--rules <file>', 'XML rule file for all hosts')
    .option(
      '--tls-certificate <file>',
      'PEM certificate chain; adds SIP over TLS (5061) and WSS (443)',
    )
    .option('--tls-key <file>', 'PEM private key of that certificate')
    .option(
      '--settings <file>',
      'YAML file with further configuration keys for all hosts, such as listeners, or instances.list for remote servers',
    )
    .option('--remove <name...>', 'remove hosts from the generated files, and delete their folders')
    .option('-o, --output <folder>', 'output folder', 'sailring-cluster')
    .option(
      '--overwrite',
      'regenerate the configuration files, and save each edited one as FILE.replaced; keep the keys and certificates of the hosts',
    )
    .addOption(
      new Option(
        '--renew',
        'renew the link certificates of all hosts; needs no new keys and no restart',
      ).conflicts([
        'remove',
        'floating',
        'floatingInternal',
        'sprayerInternal',
        'interface',
        'frontEnd',
        'rtpengine',
        'rtpenginePublic',
        'rtpengineNat',
        'rules',
        'tlsCertificate',
        'tlsKey',
        'settings',
      ]),
    )
    .addHelpText(
      'after',
      `
Default ports for clients: SIP 5060 (UDP and TCP), HTTP 8080.
Ports between peers: gossip 7946 (UDP and TCP), link 7947 (TCP).
Port for operators, Prometheus and health checks: 7948 (TCP).
The output lists the commands to run next. See docs/deploy/cluster.md.

Examples:
  sailring init peer-1=192.0.2.11 peer-2=192.0.2.12 peer-3=192.0.2.13 \\
    --floating 192.0.2.10 --floating-internal 192.0.2.20 --sip-server self:5062
  sailring init a=192.0.2.11 b=192.0.2.12 --http-server self:8081 --front-end haproxy
  sailring init lb-1=192.0.2.11 lb-2=192.0.2.12 --floating 192.0.2.10 \\
    --floating-internal 192.0.2.20 --settings servers.yaml    # remote servers in instances.list
  sailring init peer-4=192.0.2.14      # add a host later
  sailring init                        # update the other files after you edit a peer.yaml
  sailring init --remove peer-4        # remove it
  sailring init --rtpengine            # add media anchoring
  sailring init --renew                # certificates expire after two years
  sailring init a=127.0.0.1 b=127.0.0.2 --public 127.0.0.1 --demo -o try    # on this machine`,
    )
    .action(async (hosts: string[], options: InitOptions) => {
      const { init } = await import('../init/init.ts');
      done(init(hosts, options, out));
    });
}
