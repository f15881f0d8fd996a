"""Replaces tests/docker_client.py in aio-pika's source, so that its tests use the broker on 127.0.0.1 instead of a container."""

from dataclasses import dataclass

DockerHostInfo = str
DockerNotAvailableError = OSError


def check_docker_available():
    return "127.0.0.1"


@dataclass
class ContainerInfo:
    id: str
    host: str
    ports: dict


class DockerClient:
    def __init__(self, host=None):
        self.host = host

    def run(self, image, ports, environment=None):
        return ContainerInfo(image, self.host, {port: int(port.removesuffix("/tcp")) for port in ports})

    def kill(self, container):
        """Does nothing, because all tests share the broker."""

    remove = kill
