// Uses the engine in DOCKER_HOST through Docker's Go client: creates a service and a container, follows their events,
// and removes both. Prints a line for each result, and exits with 1 on errors.
package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"sort"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"
)

const patience = 60 * time.Second

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// follow prints the type and action of the events that match the filter, until the action is `last`.
func follow(ctx context.Context, docker *client.Client, filter filters.Args, last string) <-chan struct{} {
	messages, failures := docker.Events(ctx, types.EventsOptions{Filters: filter})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case message := <-messages:
				fmt.Printf("event %s %s %s\n", message.Type, message.Action, message.Actor.Attributes["name"])
				if message.Action == last {
					return
				}
			case err := <-failures:
				check(err)
			}
		}
	}()
	return ended
}

func useService(ctx context.Context, docker *client.Client, image string) {
	removed := follow(ctx, docker, filters.NewArgs(filters.Arg("type", "service"), filters.Arg("service", "comb")), "remove")
	replicas, grace := uint64(2), time.Second
	spec := swarm.ServiceSpec{
		Annotations: swarm.Annotations{Name: "comb", Labels: map[string]string{"made.by": "go"}},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{
			Image: image, Command: []string{"sleep", "1000"}, StopGracePeriod: &grace,
		}},
		Mode: swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}},
	}
	created := must(docker.ServiceCreate(ctx, spec, types.ServiceCreateOptions{}))
	labelled := filters.NewArgs(filters.Arg("label", "made.by=go"))
	for {
		listed := must(docker.ServiceList(ctx, types.ServiceListOptions{Filters: labelled, Status: true}))
		if len(listed) == 1 && listed[0].ServiceStatus.RunningTasks == replicas {
			fmt.Printf("service %s runs %d of %d\n", listed[0].Spec.Name, replicas, listed[0].ServiceStatus.DesiredTasks)
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	tasks := must(docker.TaskList(ctx, types.TaskListOptions{Filters: filters.NewArgs(filters.Arg("service", created.ID))}))
	sort.Slice(tasks, func(left, right int) bool { return tasks[left].Slot < tasks[right].Slot })
	for _, task := range tasks {
		node, _, err := docker.NodeInspectWithRaw(ctx, task.NodeID)
		check(err)
		fmt.Printf("task %d %s on %s\n", task.Slot, task.Status.State, node.Status.State)
	}
	service, _, err := docker.ServiceInspectWithRaw(ctx, "comb", types.ServiceInspectOptions{InsertDefaults: true})
	check(err)
	service.Spec.Labels["more"] = "wax"
	must(docker.ServiceUpdate(ctx, service.ID, service.Version, service.Spec, types.ServiceUpdateOptions{}))
	_, err = docker.ServiceUpdate(ctx, service.ID, service.Version, service.Spec, types.ServiceUpdateOptions{})
	fmt.Printf("an old version: %v\n", err)
	check(docker.ServiceRemove(ctx, service.ID))
	<-removed
	_, _, err = docker.ServiceInspectWithRaw(ctx, "comb", types.ServiceInspectOptions{})
	fmt.Printf("removed: %t\n", client.IsErrNotFound(err))
}

func useContainer(ctx context.Context, docker *client.Client, image string) {
	destroyed := follow(ctx, docker, filters.NewArgs(filters.Arg("container", "bee")), "destroy")
	config := &container.Config{Image: image, Cmd: []string{"sh", "-c", "cat; echo wax >&2; exit 3"}, OpenStdin: true, StdinOnce: true}
	created := must(docker.ContainerCreate(ctx, config, nil, nil, nil, "bee"))
	options := types.ContainerAttachOptions{Stream: true, Stdin: true, Stdout: true, Stderr: true}
	attached := must(docker.ContainerAttach(ctx, created.ID, options))
	waited, failures := docker.ContainerWait(ctx, created.ID, container.WaitConditionNextExit)
	check(docker.ContainerStart(ctx, created.ID, types.ContainerStartOptions{}))
	must(io.WriteString(attached.Conn, "honey"))
	check(attached.CloseWrite())
	var stdout, stderr bytes.Buffer
	must(stdcopy.StdCopy(&stdout, &stderr, attached.Reader))
	select {
	case end := <-waited:
		fmt.Printf("container said %q and %q, ended with %d\n", stdout.String(), stderr.String(), end.StatusCode)
	case err := <-failures:
		check(err)
	}
	check(docker.ContainerRemove(ctx, created.ID, types.ContainerRemoveOptions{}))
	<-destroyed
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	docker := must(client.NewClientWithOpts(client.FromEnv, client.WithAPIVersionNegotiation()))
	version := must(docker.ServerVersion(ctx))
	fmt.Printf("version %s, client speaks %s\n", version.APIVersion, docker.ClientVersion())
	useService(ctx, docker, os.Args[1])
	useContainer(ctx, docker, os.Args[1])
}
