executable('differential_worker', files('worker.c'))
