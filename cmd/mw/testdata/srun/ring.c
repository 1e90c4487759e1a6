// Each rank prints the sum of all ranks' numbers. With an argument, it then waits forever.
#include <mpi.h>
#include <stdio.h>
#include <unistd.h>

int main(int argc, char **argv) {
	int rank, size, sum;
	char host[256];
	MPI_Init(&argc, &argv);
	MPI_Comm_rank(MPI_COMM_WORLD, &rank);
	MPI_Comm_size(MPI_COMM_WORLD, &size);
	MPI_Allreduce(&rank, &sum, 1, MPI_INT, MPI_SUM, MPI_COMM_WORLD);
	gethostname(host, sizeof host);
	printf("rank %d of %d on %s: sum %d\n", rank, size, host, sum);
	fflush(stdout);
	while (argc > 1) {
		pause();
	}
	return MPI_Finalize();
}
