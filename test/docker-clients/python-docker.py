"""Tests a node with Debian's python3-docker: `python3 python-docker.py SUBJECT`. Exits with 0 on success."""

import io
import sys
import tarfile
import time

import docker

IMAGE = 'hello-web:1'


def wait_until(what, condition):
    """Polls until the condition returns a true value, and returns this value."""
    for _ in range(300):
        found = condition()
        if found:
            return found
        time.sleep(0.1)
    raise AssertionError(f'timeout: {what}')


def refused(status, call):
    """Checks that a call fails with this status, and returns the error message."""
    try:
        call()
    except docker.errors.APIError as error:
        assert error.status_code == status, error
        return error.explanation
    raise AssertionError('the call did not fail')


def containers(client):
    assert client.containers.run(IMAGE, ['echo', 'honey'], remove=True) == b'honey\n'
    try:
        client.containers.run(IMAGE, ['sh', '-c', 'echo sting >&2; exit 3'], remove=True)
        raise AssertionError('the failure was not reported')
    except docker.errors.ContainerError as error:
        assert error.exit_status == 3 and b'sting' in error.stderr, error
    bee = client.containers.run(
        IMAGE, ['sh', '-c', 'echo one; echo two >&2; sleep 1000'], name='bee', detach=True,
        environment={'A': 'b'}, labels={'kind': 'bee'}, mem_limit='64m', ports={'80/tcp': 8083},
        volumes={'comb': {'bind': '/comb', 'mode': 'rw'}},
    )
    try:
        assert [one.name for one in client.containers.list(filters={'label': 'kind=bee'})] == ['bee']
        bee.reload()
        assert bee.status == 'running' and bee.attrs['HostConfig']['Memory'] == 64 << 20, bee.attrs
        assert bee.ports['80/tcp'][0]['HostPort'] == '8083', bee.ports
        assert 'sleep 1000' in str(bee.top()['Processes'])
        memory = bee.stats(stream=False)['memory_stats']
        assert 0 < memory['usage'] <= memory['limit'] == 64 << 20, memory
        # Clients subtract this value from the usage. Its name depends on the version of control groups.
        assert 'total_inactive_file' in memory['stats'] or 'inactive_file' in memory['stats'], memory
        bee.pause()
        bee.unpause()
        bee.rename('wasp')
        assert client.containers.get('wasp').id == bee.id
        bee.restart(timeout=0)
        bee.stop(timeout=0)
        assert bee.wait()['StatusCode'] == 137
    finally:
        bee.remove(force=True)
    client.volumes.get('comb').remove()
    assert 'No such container' in refused(404, lambda: client.containers.get('wasp'))


def recreation(client):
    """Creates a container from the description of an old one, like tools that update images."""
    old = client.containers.run(
        IMAGE, ['sleep', '1000'], name='bee', detach=True, ports={'80/tcp': 8085}, tmpfs={'/wax': ''},
        volumes={'comb': {'bind': '/comb', 'mode': 'rw'}}, restart_policy={'Name': 'unless-stopped'},
    )
    described = old.attrs if old.attrs.get('State', {}).get('Running') else client.api.inspect_container(old.id)
    old.remove(force=True)
    body = {**described['Config'], 'HostConfig': described['HostConfig']}
    new = client.containers.get(client.api.create_container_from_config(body, 'bee')['Id'])
    try:
        new.start()
        current = client.api.inspect_container(new.id)
        assert current['HostConfig'] == described['HostConfig'], (current['HostConfig'], described['HostConfig'])
        assert current['NetworkSettings']['Ports'] == described['NetworkSettings']['Ports']
    finally:
        new.remove(force=True)
        client.volumes.get('comb').remove()


def exec_and_files(client):
    bee = client.containers.run(IMAGE, ['sleep', '1000'], detach=True)
    try:
        assert bee.exec_run(['sh', '-c', 'echo $A; exit 4'], environment={'A': 'b'}) == (4, b'b\n')
        both = bee.exec_run(['sh', '-c', 'echo out; echo err >&2'], demux=True)
        assert both.output == (b'out\n', b'err\n'), both
        _, lines = bee.exec_run(['sh', '-c', 'for i in 1 2 3; do echo $i; done'], stream=True)
        assert b''.join(lines) == b'1\n2\n3\n'
        _, connection = bee.exec_run(['cat'], stdin=True, socket=True)
        execs = client.api.inspect_container(bee.id)['ExecIDs']
        pids = [str(client.api.exec_inspect(one)['Pid']) for one in execs]
        assert len(pids) == 1 and pids[0] in str(bee.top()['Processes']), pids
        connection._sock.sendall(b'wax\n')
        assert connection.read(8 + 4)[8:] == b'wax\n'
        connection._sock.close()
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode='w') as archive:
            member = tarfile.TarInfo('wax')
            member.size = 5
            archive.addfile(member, io.BytesIO(b'honey'))
        assert bee.put_archive('/tmp', packed.getvalue())
        parts, facts = bee.get_archive('/tmp/wax')
        assert facts['size'] == 5, facts
        with tarfile.open(fileobj=io.BytesIO(b''.join(parts))) as archive:
            assert archive.extractfile('wax').read() == b'honey'
    finally:
        bee.remove(force=True)


def logs(client):
    bee = client.containers.run(IMAGE, ['sh', '-c', 'for i in 1 2 3; do echo $i; sleep 0.2; done'], detach=True)
    try:
        assert b''.join(bee.logs(stream=True, follow=True)) == b'1\n2\n3\n'
        assert bee.logs(tail=1) == b'3\n'
        assert bee.logs(stdout=False, stderr=True) == b''
        assert bee.logs(timestamps=True).split(b'\n')[0].endswith(b'Z 1')
    finally:
        bee.remove(force=True)


def services(client):
    secret = client.secrets.create(name='key', data=b'wax\n', labels={'a': 'b'})
    config = client.configs.create(name='motto', data=b'honey\n')
    try:
        assert client.secrets.get(secret.id).name == 'key'
        assert [one.id for one in client.configs.list(filters={'name': 'motto'})] == [config.id]
        web = client.services.create(
            IMAGE, ['sh', '-c', 'cat /run/secrets/key /motto; sleep 1000'], name='web', stop_grace_period=1_000_000_000,
            secrets=[docker.types.SecretReference(secret.id, 'key')],
            configs=[docker.types.ConfigReference(config.id, 'motto', filename='/motto')],
            mode=docker.types.ServiceMode('replicated', 2), healthcheck=docker.types.Healthcheck(test=['NONE']),
            endpoint_spec=docker.types.EndpointSpec(ports={8084: 80}),
        )
        try:
            running = lambda count: lambda: len(
                [task for task in web.tasks({'desired-state': 'running'}) if task['Status']['State'] == 'running']
            ) == count
            wait_until('two tasks run', running(2))
            # The log is in the order of time, so the lines of both tasks can alternate.
            lines = lambda: sorted(b''.join(web.logs(stdout=True)).split())
            wait_until('both tasks print two lines', lambda: len(lines()) >= 4)
            assert lines() == [b'honey', b'honey', b'wax', b'wax'], (lines(), web.tasks())
            assert web.attrs['Endpoint']['Spec']['Ports'][0]['PublishedPort'] == 8084, web.attrs
            assert 'in use' in refused(400, secret.remove)
            web.reload()
            assert web.scale(3)
            wait_until('three tasks run', running(3))
            web.reload()
            assert web.update(labels={'kind': 'bee'})
            assert [one.name for one in client.services.list(filters={'label': 'kind=bee'})] == ['web']
            web.reload()
            assert web.force_update()
        finally:
            web.remove()
    finally:
        wait_until('the secret is removed', lambda: secret.remove() is not False)
        config.remove()
    assert client.secrets.list() == [] and client.configs.list() == []


def cluster(client):
    assert client.ping()
    assert client.info()['Swarm']['LocalNodeState'] == 'active'
    assert client.swarm.attrs['JoinTokens']['Worker'].startswith('SWMTKN-1-')
    node = client.nodes.list(filters={'role': 'worker'})[0]
    spec = {**node.attrs['Spec'], 'Labels': {'zone': 'hill'}}
    assert node.update(spec)
    node.reload()
    assert node.attrs['Spec']['Labels'] == {'zone': 'hill'}
    assert node.update({**spec, 'Labels': {}})
    comb = client.networks.create('comb', driver='overlay', attachable=True)
    bee = client.containers.run(IMAGE, ['sleep', '1000'], detach=True)
    try:
        comb.connect(bee, aliases=['wax'])
        comb.reload()
        assert [one.id for one in comb.containers] == [bee.id], comb.attrs
        comb.disconnect(bee)
    finally:
        bee.remove(force=True)
        comb.remove()


if __name__ == '__main__':
    globals()[sys.argv[1]](docker.from_env())
