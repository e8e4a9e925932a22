# Without arguments, tests/run omits the tests that are also in the suite 'slow'.
subdir('unit')
subdir('model')
subdir('sim')
subdir('e2e')
subdir('linear')
subdir('differential')
subdir('fuzz')
